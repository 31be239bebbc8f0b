import { createServer, type IncomingMessage, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import type { BackupState, CatalogueRecord } from '@quorate/core/backup/catalogue';
import { silentLogger } from '@quorate/kit/logger';
import { sendOutgoing } from '@quorate/kit/outgoing-request';
import { DIRECT } from '@quorate/kit/proxy-settings';
import { openPass } from '@quorate/kit/testing/open-pass';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createOwnState } from './own-state';
import { createSuccessTeller } from './tell-success';
import { makeCatalogueRecord } from './testing/backup-fixtures';

const signal = openPass(new AbortController().signal);
const NAME = 'quorate-20260606T031500Z.db';
const verification = (atMs: number): CatalogueRecord['verification'] => ({
  v: 1,
  atMs,
  by: 'n1',
  checks: [],
  found: { revision: '1', keys: {}, caFingerprint: null, dbSizeBytes: 1 },
  restoreMs: 1,
});

let server: Server;
let asked: Pick<IncomingMessage, 'method' | 'url' | 'headers'>[];
let statuses: number[];
beforeEach(async () => {
  asked = [];
  statuses = [];
  server = createServer((request, response) => {
    asked.push(request);
    response.statusCode = statuses.shift() ?? 200;
    response.end('noted');
  });
  await new Promise<void>((done) => server.listen(0, '127.0.105.1', done));
});
afterEach(() => new Promise((done) => server.close(done)));

const addressOf = (): string => `127.0.105.1:${(server.address() as AddressInfo).port}`;

/** A replica whose newest backup is as the test says; time passes by hand. */
const replica = (url: string, stored: BackupState | null = null) => {
  let nowMs = 1_000;
  let failures = 0;
  let kept = stored;
  let records: (CatalogueRecord | null)[] = [];
  const clock = { now: () => nowMs, sleep: async () => undefined };
  const store = {
    state: async () => kept,
    changeState: async (_replica: string, edit: (state: BackupState | null) => BackupState | undefined) => {
      kept = edit(kept) ?? kept;
      return kept;
    },
    listOf: async () => records.map((record) => ({ replica: 'n1', name: NAME, modRevision: 1n, record })),
  };
  const retention = { newest: 1, hourly: 0, daily: 0, weekly: 0, monthly: 0 };
  const policy = { enabled: true, intervalMs: 1, dir: '', retention, each: false, copies: true, targetAgeMs: 1 };
  const ping = { lastSuccessAtMs: null, lastFailure: null, failuresInRow: 0, toldAtMs: null };
  const state = createOwnState(
    { store, clock, logger: silentLogger, onTold: () => undefined },
    { replica: 'n1', policy, ping },
  );
  const turn = createSuccessTeller({
    store,
    state,
    clock,
    send: sendOutgoing,
    proxySettings: DIRECT,
    url: () => url,
    onFailed: () => (failures += 1),
  });
  return {
    turn: () => turn(signal),
    kept: () => kept,
    failures: () => failures,
    proven: (atMs: number) => {
      nowMs = atMs;
      records = [makeCatalogueRecord({ name: NAME }, { verification: verification(atMs), currentAtMs: 1 })];
    },
  };
};

describe('a sign of life', () => {
  it('is sent once for each proven backup, and not for those from before', async () => {
    const one = replica(`http://${addressOf()}/ping/1f2e?a=b`);
    one.proven(900);
    await one.turn();
    expect(asked).toEqual([]);
    one.proven(2_000);
    await one.turn();
    await one.turn();
    expect(asked.map(({ method, url }) => [method, url])).toEqual([['GET', '/ping/1f2e?a=b']]);
    expect(one.kept()?.ping).toEqual({ lastSuccessAtMs: 2_000, lastFailure: null, failuresInRow: 0, toldAtMs: 2_000 });
    one.proven(3_000);
    await one.turn();
    expect(asked).toHaveLength(2);
  });

  it('is not sent again after a restart, and made up for when it was not sent before', async () => {
    const told = replica(`http://${addressOf()}/`);
    told.proven(2_000);
    await told.turn();
    const again = replica(`http://${addressOf()}/`, told.kept());
    again.proven(2_000);
    await again.turn();
    expect(asked).toHaveLength(1);
    const late = replica(`http://${addressOf()}/`, told.kept());
    late.proven(2_500);
    await late.turn();
    expect(asked).toHaveLength(2);
  });

  it('is tried a few times, then counted, told and tried again at the next look', async () => {
    statuses = [500, 500, 200, 503, 404, 503];
    const one = replica(`http://${addressOf()}/`);
    one.proven(2_000);
    await one.turn();
    expect([asked.length, one.failures()]).toEqual([3, 0]);
    one.proven(3_000);
    await expect(one.turn()).rejects.toMatchObject({ code: 'HOST_REFUSED' });
    expect(one.failures()).toBe(1);
    expect(one.kept()?.ping).toMatchObject({
      failuresInRow: 1,
      toldAtMs: 2_000,
      lastFailure: { atMs: 3_000, code: 'HOST_REFUSED' },
    });
    await one.turn();
    expect(one.kept()?.ping).toMatchObject({ failuresInRow: 0, toldAtMs: 3_000, lastFailure: null });
    expect(asked).toHaveLength(7);
  });

  it('carries the credentials of its URL as they are meant, and tells nobody of them or of the path', async () => {
    statuses = [403, 403, 403];
    const one = replica(`http://ada:p%40ss@${addressOf()}/secret-path`);
    one.proven(2_000);
    await expect(one.turn()).rejects.toThrow(
      `${addressOf()} responded to the backup success ping with HTTP status 403`,
    );
    expect(asked[0]?.headers.authorization).toBe(`Basic ${Buffer.from('ada:p@ss').toString('base64')}`);
    expect(JSON.stringify(one.kept())).not.toMatch(/secret-path|ada|p%40ss/);
  });

  it('that nobody answers says whom it would have told', async () => {
    const one = replica('http://127.0.105.1:1/secret-path');
    one.proven(2_000);
    const failed = await one.turn().catch((error: unknown) => error);
    expect(failed).toMatchObject({
      code: 'HOST_UNREACHABLE',
      message: '127.0.105.1:1 did not respond to the backup success ping',
    });
    expect(JSON.stringify([failed, String((failed as Error).cause)])).not.toContain('secret-path');
  });
});
