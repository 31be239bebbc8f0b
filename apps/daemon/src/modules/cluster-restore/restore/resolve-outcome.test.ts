// Tests how a replica finds out the outcome of an unfinished restore. The journal is a real file. The clock, etcd and
// the other replicas are fakes.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RestorePhase } from '@quorate/core/cluster-restore/restore/operation';
import { AppError } from '@quorate/core/errors/app-error';
import { silentLogger } from '@quorate/kit/logger';
import { createFakeClock, type FakeClock } from '@quorate/kit/testing/fake-clock';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type Journal, openJournal } from './journal';
import { createParticipant } from './participant';
import { createFollower } from './resolve-outcome';
import type { OutcomeRecord } from './store';
import { RESTORE_ID, restoreOperation } from './testing/records';

const SIGNAL = new AbortController().signal;
let dataDir: string;
let clock: FakeClock;
beforeEach(async () => {
  dataDir = await mkdtemp(join(tmpdir(), 'quorate-follow-'));
  clock = createFakeClock(5_000);
});
afterEach(() => rm(dataDir, { recursive: true, force: true }));

type PeerPhase = RestorePhase | null | 'silent';
/**
 * The state of the fake etcd. If `down` is true, every call fails. `audited` lists the audit entries that were written.
 */
type FakeEtcd = { outcome: OutcomeRecord['outcome'] | null; down?: boolean; audited: string[] };
type Scenario = {
  readonly selfName?: string;
  readonly peerPhases: Record<string, PeerPhase>;
  readonly etcd?: Partial<FakeEtcd>;
  readonly isCoordinating?: boolean;
  /** The reason why etcd fails to start. */
  readonly etcdFailure?: string;
};

/** Creates a replica whose journal is in the given phase. `peerPhases` sets the responses of the other replicas. */
const createReplica = async (
  phase: RestorePhase,
  { selfName = 'n1', peerPhases, etcd: etcdOverrides = {}, isCoordinating = false, etcdFailure }: Scenario,
) => {
  const etcd: FakeEtcd = { outcome: null, audited: [], ...etcdOverrides };
  const journal: Journal = await openJournal({ dataDir, clock, failpoint: () => undefined });
  await journal.begin(restoreOperation());
  if (phase !== 'preparing') await journal.advance(RESTORE_ID, phase, { text: phase });
  const restarts: string[] = [];
  const participant = createParticipant({
    journal,
    etcdDir: dataDir,
    selfName,
    generation: 1,
    failpoint: () => undefined,
    logger: silentLogger,
    fetch: () => {
      throw new Error('nothing is fetched here');
    },
    getSnapshotPath: (name) => name,
    inspect: async () => ({ sha256: '' }),
    createMember: async () => undefined,
    clock,
    restartSoon: () => restarts.push('restart'),
    signal: SIGNAL,
  });
  const respond = async <T>(value: T): Promise<T> => {
    if (etcd.down === true) throw new AppError('NO_QUORUM', { message: 'no quorum' });
    return value;
  };
  const poll = createFollower({
    journal,
    participant,
    selfName,
    logger: silentLogger,
    clock,
    hasQuorum: () => true,
    isCoordinating: () => isCoordinating,
    getEtcdFailure: () => etcdFailure ?? null,
    restartSoon: () => restarts.push('once more'),
    onLeftBehind: (reason) => restarts.push(`alone: ${reason}`),
    fetchProgress: async (url, id) => {
      const name = url.slice('https://'.length, -':8443'.length);
      const peerPhase = peerPhases[name] ?? null;
      if (peerPhase === 'silent') throw new AppError('TIMEOUT', { message: 'silent' });
      return { name, id, phase: peerPhase, reason: null };
    },
    register: {
      getLatest: () => respond(null),
      request: () => respond(null),
      getOutcome: () => respond(etcd.outcome === 'requested' ? null : etcd.outcome),
      decide: () => respond(true),
      close: async ({ outcomeRecord, audit }) => {
        await respond(null);
        if (etcd.outcome === null || outcomeRecord.outcome === 'returned') {
          etcd.outcome = outcomeRecord.outcome;
          etcd.audited.push(`${audit.action} ${audit.result}: ${audit.after ?? ''}`);
        }
        return { ...outcomeRecord, outcome: etcd.outcome };
      },
    },
  });
  return {
    journal,
    poll: () => poll(SIGNAL),
    phase: () => journal.current()?.phase,
    record: () => journal.current(),
    etcd,
    restarts,
  };
};

describe('a prepared replica whose coordinator is unreachable', () => {
  it('commits as soon as etcd shows that the restore was committed', async () => {
    const replica = await createReplica('prepared', {
      peerPhases: { n0: 'silent', n2: 'prepared' },
      etcd: { outcome: 'decided' },
    });
    await replica.poll();
    expect([replica.phase(), replica.restarts]).toEqual(['committed', ['restart']]);
  });

  it('waits 15 seconds for a commit, then aborts the restore in etcd and audits that once', async () => {
    const replica = await createReplica('prepared', { peerPhases: { n0: 'silent', n2: 'prepared' } });
    await replica.poll();
    await clock.advance(14_000);
    await replica.poll();
    expect([replica.phase(), replica.etcd.outcome]).toEqual(['prepared', null]);
    await clock.advance(2_000);
    await replica.poll();
    expect([replica.phase(), replica.etcd.outcome]).toEqual(['aborted', 'aborted']);
    expect(replica.etcd.audited).toEqual([expect.stringMatching(/^restore\.start failed: .*n0 is unreachable/)]);
    await replica.poll();
    expect(replica.record()?.isReported).toBe(true);
    expect(replica.etcd.audited).toHaveLength(1);
  });

  it('restarts the timeout when the coordinator responds', async () => {
    const peerPhases: Record<string, PeerPhase> = { n0: 'silent' };
    const replica = await createReplica('prepared', { peerPhases });
    await replica.poll();
    await clock.advance(14_000);
    peerPhases['n0'] = 'prepared';
    await replica.poll();
    peerPhases['n0'] = 'silent';
    await clock.advance(2_000);
    await replica.poll();
    expect(replica.phase()).toBe('prepared');
  });

  it('stays prepared while etcd is unavailable', async () => {
    const replica = await createReplica('prepared', { peerPhases: { n0: 'silent' }, etcd: { down: true } });
    await replica.poll();
    await clock.advance(60_000);
    await replica.poll();
    expect(replica.phase()).toBe('prepared');
    replica.etcd.down = false;
    replica.etcd.outcome = 'decided';
    await replica.poll();
    expect(replica.phase()).toBe('committed');
  });

  it('aborts immediately if the coordinator does not know the restore and has not committed it', async () => {
    const forgotten = await createReplica('prepared', { peerPhases: { n0: null } });
    await forgotten.poll();
    expect(forgotten.phase()).toBe('aborted');
  });

  it('commits without etcd if another replica has already switched', async () => {
    const replica = await createReplica('prepared', {
      peerPhases: { n0: 'silent', n2: 'switched' },
      etcd: { down: true },
    });
    await replica.poll();
    expect(replica.phase()).toBe('committed');
  });
});

describe('the coordinator after a crash', () => {
  it('commits if etcd has the commit, although the journal does not', async () => {
    const replica = await createReplica('prepared', {
      selfName: 'n0',
      peerPhases: { n1: 'prepared', n2: 'prepared' },
      etcd: { outcome: 'decided' },
    });
    await replica.poll();
    expect(replica.phase()).toBe('committed');
  });

  it('aborts immediately if it had not committed', async () => {
    const replica = await createReplica('prepared', { selfName: 'n0', peerPhases: { n1: 'prepared', n2: 'prepared' } });
    await replica.poll();
    expect([replica.phase(), replica.etcd.outcome]).toEqual(['aborted', 'aborted']);
  });

  it('does nothing while this process is still coordinating the restore', async () => {
    const replica = await createReplica('prepared', {
      selfName: 'n0',
      peerPhases: { n1: 'prepared', n2: 'prepared' },
      isCoordinating: true,
    });
    await replica.poll();
    expect([replica.phase(), replica.etcd.outcome]).toEqual(['prepared', null]);
  });
});

describe('a restore that the other replicas aborted', () => {
  it('stays done if it has completed on this replica', async () => {
    const replica = await createReplica('done', { peerPhases: { n0: 'aborted', n2: 'aborted' } });
    await replica.poll();
    expect(replica.phase()).toBe('done');
  });

  it('is rolled back if this replica has switched but not yet served the data', async () => {
    const replica = await createReplica('switched', { peerPhases: { n0: 'aborted', n2: 'aborted' } });
    await replica.poll();
    expect([replica.phase(), replica.restarts]).toEqual(['returning', ['restart']]);
  });
});

describe('restored data that etcd cannot start with', () => {
  it('is marked as failed, then rolled back if no majority can serve it', async () => {
    const replica = await createReplica('switched', {
      peerPhases: { n0: 'failed', n2: 'switched' },
      etcdFailure: 'etcd ended',
    });
    await replica.poll();
    expect(replica.record()).toMatchObject({ phase: 'failed', reason: 'etcd ended', failures: 1 });
    await replica.poll();
    expect(replica.record()).toMatchObject({
      phase: 'returning',
      reason: 'n1 failed to start with the restored data, n0 failed to start with the restored data',
    });
  });

  it('is retried while the other replicas serve it, until this replica gives up and needs their data', async () => {
    const replica = await createReplica('switched', {
      peerPhases: { n0: 'done', n2: 'done' },
      etcdFailure: 'etcd ended',
    });
    await replica.poll();
    await replica.poll();
    expect(replica.restarts).toEqual(['once more']);
    for (let count = 0; count < 2; count += 1) await replica.journal.fail(RESTORE_ID, 'again');
    await replica.poll();
    expect(replica.restarts.at(-1)).toBe('alone: n0 is already serving the restored data');
  });

  it('is recorded as `returned` in the previous data after the rollback', async () => {
    const replica = await createReplica('aborted', { peerPhases: {}, etcd: { outcome: 'decided' } });
    await replica.poll();
    expect([replica.etcd.outcome, replica.record()?.isReported]).toEqual(['returned', true]);
  });
});
