// Tests when a replica stops waiting for another replica's undo, with real etcd. That replica never responds.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { systemClock } from '@quorate/kit/clock';
import { silentLogger } from '@quorate/kit/logger';
import { afterAll, beforeAll, expect, it, onTestFinished, vi } from 'vitest';
import { beginReview, reviewDataSwitch } from '../review/apply-review';
import { createUndoGate, readUnreviewedUndos } from './undo-gate';

const CLUSTER = { clusterId: 'test', generation: 1 };
const UNDO = { name: 'n1', reviewId: '00112233445566aa' };
const POLL = { timeout: 20_000 };

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.101.33' });
});
afterAll(() => server?.stop());

/** Creates the gate of replica n0, and makes it wait for n1. Member n2 has never registered a URL. */
const startWaiting = async () => {
  await server.clear();
  const dataDir = await mkdtemp(join(tmpdir(), 'quorate-undo-'));
  const stopping = new AbortController();
  onTestFinished(async () => {
    stopping.abort();
    await rm(dataDir, { recursive: true, force: true });
  });
  const members = new Map<string, string | null>([
    ['n1', 'https://n1:8443'],
    ['n2', null],
  ]);
  const call = vi.fn(() => Promise.reject(new Error('unreachable')));
  const unblock = vi.fn();
  const context = {
    ...CLUSTER,
    access: { blockCredentials: () => unblock, reload: async () => undefined },
    client: () => ({ call }),
    clock: systemClock,
    etcd: server.client,
    logger: silentLogger,
    observer: {
      members: () => [...members].map(([name, replicaUrl]) => ({ name, replicaUrl })),
      rebuildStatus: () => undefined,
    },
    paths: { dataDir },
    report: () => undefined,
    self: () => ({ name: 'n0' }),
    signal: stopping.signal,
  } as unknown as Parameters<typeof createUndoGate>[0];
  const gate = createUndoGate(context, { own: null, peers: [] });
  await gate.awaitPeer(UNDO);
  const readSaved = async () => (await readUnreviewedUndos(dataDir, CLUSTER)).peers;
  return {
    context,
    gate,
    members,
    expectWaiting: async (): Promise<void> => {
      call.mockClear();
      await expect.poll(() => call.mock.calls.length, POLL).toBeGreaterThan(1);
      expect([gate.getAwaitedReplica(), await readSaved()]).toEqual(['n1', [UNDO]]);
      expect(unblock).not.toHaveBeenCalled();
    },
    expectOpen: async (): Promise<void> => {
      await expect.poll(readSaved, POLL).toEqual([]);
      await gate.awaitPeer(UNDO);
      expect(gate.getAwaitedReplica()).toBeNull();
      expect(unblock).toHaveBeenCalledOnce();
    },
  };
};

it('accepts credentials again when the recovered host is removed from the cluster', async () => {
  const { gate, members, expectWaiting, expectOpen } = await startWaiting();
  await expectWaiting();
  expect(gate.getWaitingStep()).toContain('"quorate cluster member remove n1"');
  members.delete('n1');
  await expectOpen();
});

it("ignores a third replica's report about itself, or about a replica for which it already waits", async () => {
  const { gate, members, expectWaiting } = await startWaiting();
  members.set('n0', null);
  for (const name of ['n0', 'n1']) await gate.awaitRelayed({ name, reviewId: 'outdated' });
  await expectWaiting();
  expect(gate.getAwaitedUndo()).toEqual(UNDO);
});

it('accepts credentials again when the review is complete, although the recovered host is down', async () => {
  const { context, expectWaiting, expectOpen } = await startWaiting();
  const dataSwitch = { id: UNDO.reviewId, previousDatabase: null, acceptedBy: null };
  await beginReview(context, dataSwitch, context.signal);
  await expectWaiting();
  await reviewDataSwitch(context, dataSwitch, context.signal);
  await expectOpen();
});
