// Tests the success ping against a local HTTP server, with a fake store and clock.

import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { BackupState, CatalogRecord } from '@quorate/core/cluster-backups/snapshots/catalog';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { silentLogger } from '@quorate/kit/logger';
import { sendOutgoing } from '@quorate/kit/outgoing-request';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { createTestPass } from '@quorate/kit/testing/test-pass';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createLocalBackupState } from './local-state';
import { createSuccessPinger } from './success-ping';
import { makeCatalogRecord } from './testing/backup-fixtures';

const signal = createTestPass(new AbortController().signal);
const NAME = 'quorate-20260606T031500Z.db';
const verification = (atMs: number): CatalogRecord['verification'] => ({
  v: 1,
  atMs,
  by: 'n1',
  checks: [],
  found: { revision: '1', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
  restoreMs: 1,
});

let server: Server;
let requests: Pick<IncomingMessage, 'method' | 'url' | 'headers'>[];
let statuses: number[];
beforeEach(async () => {
  requests = [];
  statuses = [];
  server = createServer((request, response) => {
    requests.push(request);
    response.statusCode = statuses.shift() ?? 200;
    response.end('noted');
  });
  await new Promise<void>((done) => server.listen(0, '127.0.105.1', done));
});
afterEach(() => new Promise((done) => server.close(done)));

const serverAddress = (): string => `127.0.105.1:${(server.address() as AddressInfo).port}`;

/** Creates a fake replica. `verifyBackupAt` sets the clock and records a backup that was verified at that time. */
const createReplica = (url: string, stored: BackupState | null = null) => {
  let nowMs = 1_000;
  let failures = 0;
  let storedState = stored;
  let records: (CatalogRecord | null)[] = [];
  const clock = { now: () => nowMs, sleep: async () => undefined };
  const store = {
    state: async () => storedState,
    changeState: async (_replica: string, edit: (state: BackupState | null) => BackupState | undefined) => {
      storedState = edit(storedState) ?? storedState;
      return storedState;
    },
    listByReplica: async () => records.map((record) => ({ replica: 'n1', name: NAME, modRevision: 1n, record })),
  };
  const retention = { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
  const policy = { enabled: true, intervalMs: 1, dir: '', retention, each: false, copies: true, targetAgeMs: 1 };
  const ping = { lastSuccessAtMs: null, lastFailure: null, failuresInRow: 0, notifiedAtMs: null };
  const state = createLocalBackupState(
    { store, clock, logger: silentLogger, onPublished: () => undefined },
    { replica: 'n1', policy, fileRules: toRulesText(BackupRulesSchema.parse({})), explicitKeys: {}, ping },
  );
  const runPass = createSuccessPinger({
    cluster: () => ({ clusterId: 'c1', generation: 1 }),
    store,
    state,
    clock,
    send: sendOutgoing,
    proxySettings: DIRECT,
    url: () => url,
    onFailed: () => (failures += 1),
  });
  return {
    runPass: () => runPass(signal),
    storedState: () => storedState,
    failures: () => failures,
    verifyBackupAt: (atMs: number) => {
      nowMs = atMs;
      records = [makeCatalogRecord({ name: NAME, takenAtMs: 1 }, { verification: verification(atMs), currentAtMs: 1 })];
    },
  };
};

describe('the success ping', () => {
  it('is sent once for each verified backup, but not for backups from before the start', async () => {
    const replica = createReplica(`http://${serverAddress()}/ping/1f2e?a=b`);
    replica.verifyBackupAt(900);
    await replica.runPass();
    expect(requests).toEqual([]);
    replica.verifyBackupAt(2_000);
    await replica.runPass();
    await replica.runPass();
    expect(requests.map(({ method, url }) => [method, url])).toEqual([['GET', '/ping/1f2e?a=b']]);
    expect(replica.storedState()?.ping).toEqual({
      lastSuccessAtMs: 2_000,
      lastFailure: null,
      failuresInRow: 0,
      notifiedAtMs: 2_000,
    });
    replica.verifyBackupAt(3_000);
    await replica.runPass();
    expect(requests).toHaveLength(2);
  });

  it('is not repeated after a restart, but is sent if it was missed', async () => {
    const first = createReplica(`http://${serverAddress()}/`);
    first.verifyBackupAt(2_000);
    await first.runPass();
    const restarted = createReplica(`http://${serverAddress()}/`, first.storedState());
    restarted.verifyBackupAt(2_000);
    await restarted.runPass();
    expect(requests).toHaveLength(1);
    const late = createReplica(`http://${serverAddress()}/`, first.storedState());
    late.verifyBackupAt(2_500);
    await late.runPass();
    expect(requests).toHaveLength(2);
  });

  it('is retried a few times, then recorded as failed and retried in the next pass', async () => {
    statuses = [500, 500, 200, 503, 404, 503];
    const replica = createReplica(`http://${serverAddress()}/`);
    replica.verifyBackupAt(2_000);
    await replica.runPass();
    expect([requests.length, replica.failures()]).toEqual([3, 0]);
    replica.verifyBackupAt(3_000);
    await expect(replica.runPass()).rejects.toMatchObject({ code: 'HOST_REFUSED' });
    expect(replica.failures()).toBe(1);
    expect(replica.storedState()?.ping).toMatchObject({
      failuresInRow: 1,
      notifiedAtMs: 2_000,
      lastFailure: { atMs: 3_000, code: 'HOST_REFUSED' },
    });
    await replica.runPass();
    expect(replica.storedState()?.ping).toMatchObject({ failuresInRow: 0, notifiedAtMs: 3_000, lastFailure: null });
    expect(requests).toHaveLength(7);
  });

  it('sends URL credentials as basic authentication, and never reveals them or the path', async () => {
    statuses = [403, 403, 403];
    const replica = createReplica(`http://ada:p%40ss@${serverAddress()}/secret-path`);
    replica.verifyBackupAt(2_000);
    await expect(replica.runPass()).rejects.toThrow(
      `${serverAddress()} responded to the backup success ping with HTTP status 403`,
    );
    expect(requests[0]?.headers.authorization).toBe(`Basic ${Buffer.from('ada:p@ss').toString('base64')}`);
    expect(JSON.stringify(replica.storedState())).not.toMatch(/secret-path|ada|p%40ss/);
  });

  it('names only the host if there is no response', async () => {
    const replica = createReplica('http://127.0.105.1:1/secret-path');
    replica.verifyBackupAt(2_000);
    const failed = await replica.runPass().catch((error: unknown) => error);
    expect(failed).toMatchObject({
      code: 'HOST_UNREACHABLE',
      message: '127.0.105.1:1 did not respond to the backup success ping',
    });
    expect(JSON.stringify([failed, String((failed as Error).cause)])).not.toContain('secret-path');
  });
});
