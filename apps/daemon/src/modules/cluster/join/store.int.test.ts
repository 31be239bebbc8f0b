// Tests the join store's transactions against a real single-member etcd.

import type { JoinRecord } from '@quorate/core/join/join-record';
import type { EtcdClient } from '@quorate/etcd/api';
import { type ServiceEtcd, startServiceEtcd } from '@quorate/etcd/testing/start-service-etcd';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import type { Stored } from '../../../platform/store/records';
import { createLossyEtcd } from '../../../platform/store/testing/lossy-etcd';
import { createJoinsStore, type JoinsStore, RESERVATION_TTL_SECONDS } from './store';
import { makeJoin, makeJoinId, makeToken, NOON_MS } from './testing/join-fixtures';
import { createJoinTokensStore, type JoinTokenRecord, type JoinTokensStore } from './tokens-store';

const DAY_S = 24 * 3_600;

let server: ServiceEtcd;
let etcd: EtcdClient;
let tokens: JoinTokensStore;
let joins: JoinsStore;
/** The ID of the current test's token. Each test creates a new token. */
let tokenId = '';
beforeAll(async () => {
  server = await startServiceEtcd({ address: '127.0.24.13' });
  etcd = server.client;
  tokens = createJoinTokensStore(etcd);
  joins = createJoinsStore(etcd, tokens);
});
afterAll(() => server?.stop());
beforeEach(async () => {
  for (const { value } of (await joins.list()).records) {
    const stored = await storedJoin(value.id);
    if (stored.lease !== 0n) await etcd.leaseRevoke(stored.lease);
  }
  const admitted = (await joins.list()).records.map(({ value }) => keys.join(value.id));
  await etcd.txn({ compares: [], then: [keys.admission, ...admitted].map((key) => ({ kind: 'delete', key })) });
  tokenId = `token${Math.random()}`;
  await tokens.create(makeToken(tokenId));
});

const required = <T>(value: T | null | undefined): T => {
  if (value === null || value === undefined) throw new Error('expected the record to exist');
  return value;
};
const storedJoin = async (id: string): Promise<Stored<JoinRecord>> => required(await joins.get(id));
const storedToken = async (): Promise<Stored<JoinTokenRecord>> => required(await tokens.get(tokenId));
let joinNumber = 0;
/** Creates a new join with a reservation. */
const reserve = async (overrides: Partial<JoinRecord> = {}): Promise<Stored<JoinRecord>> => {
  joinNumber += 1;
  const record = makeJoin(joinNumber, { tokenId, ...overrides });
  expect(await joins.reserve(record, null)).toBe(true);
  return storedJoin(record.id);
};
/** Builds the argument of `joins.admit` for a reserved join. */
const buildAdmission = async (join: Stored<JoinRecord>) => {
  const token = await storedToken();
  const use = { joinId: join.value.id, memberName: join.value.joiner.name, atMs: NOON_MS, from: join.value.from };
  return {
    join,
    record: { ...join.value, admittedAtMs: NOON_MS },
    token,
    updatedToken: { ...token.value, uses: [...token.value.uses, use] },
  };
};
const admit = async (join: Stored<JoinRecord>): Promise<Stored<JoinRecord>> => {
  expect(await joins.admit(await buildAdmission(join))).toBe(true);
  return storedJoin(join.value.id);
};

describe('reserve', () => {
  it('attaches the record to a one-minute lease', async () => {
    const { value, lease } = await reserve();
    expect((await etcd.leaseKeepAliveOnce(lease)).ttlSeconds).toBe(RESERVATION_TTL_SECONDS);
    await etcd.leaseRevoke(lease);
    expect(await joins.get(value.id)).toBeNull();
  });

  it('renews a reservation with a new lease and keeps its create revision', async () => {
    const first = await reserve();
    expect(await joins.reserve({ ...first.value, updatedAtMs: NOON_MS + 1 }, first)).toBe(true);
    await etcd.leaseRevoke(first.lease);
    const second = await storedJoin(first.value.id);
    expect(second.lease).not.toBe(first.lease);
    expect(second.createRevision).toBe(first.createRevision);
  });

  it('does not overwrite a reservation that changed since it was read', async () => {
    const first = await reserve();
    expect(await joins.reserve(first.value, first)).toBe(true);
    expect(await joins.reserve({ ...first.value, phase: 'reserved' }, first)).toBe(false);
    expect(await joins.reserve(first.value, null)).toBe(false);
    expect((await storedJoin(first.value.id)).value.phase).toBe('checked');
  });
});

describe('admit', () => {
  it('consumes the token, admits the join and detaches its lease in one revision', async () => {
    const join = await reserve();
    const admitted = await admit(join);
    const token = await storedToken();
    const holder = required(await joins.admitted());
    expect(admitted).toMatchObject({ lease: 0n, value: { admittedAtMs: NOON_MS } });
    expect(token.value.uses.map((use) => use.joinId)).toEqual([join.value.id]);
    expect(holder.joinId).toBe(join.value.id);
    expect(new Set([admitted.modRevision, token.modRevision, holder.modRevision]).size).toBe(1);
  });

  it('keeps the lease of the token', async () => {
    const before = await storedToken();
    await admit(await reserve());
    expect((await storedToken()).lease).toBe(before.lease);
  });

  it('fails without consuming the token while another join is admitted', async () => {
    const first = await reserve();
    const second = await reserve();
    await admit(first);
    const change = await buildAdmission(second);
    expect(await joins.admit({ ...change, updatedToken: { ...change.updatedToken, maxUses: 9 } })).toBe(false);
    expect((await storedToken()).value.uses.map((use) => use.joinId)).toEqual([first.value.id]);
    expect(await storedJoin(second.value.id)).toMatchObject({ lease: second.lease, value: { admittedAtMs: null } });
  });

  it('fails if the token changed since it was read, for example by revocation', async () => {
    const change = await buildAdmission(await reserve());
    await tokens.replace(change.token, { ...change.token.value, revokedAtMs: NOON_MS });
    expect(await joins.admit(change)).toBe(false);
    expect((await storedToken()).value).toMatchObject({ uses: [], revokedAtMs: NOON_MS });
    expect(await joins.admitted()).toBeNull();
  });

  it('fails if the reservation expired or was renewed since it was read', async () => {
    const change = await buildAdmission(await reserve());
    await joins.reserve(change.join.value, change.join);
    expect(await joins.admit(change)).toBe(false);
    await etcd.leaseRevoke((await storedJoin(change.record.id)).lease);
    expect(await joins.admit(change)).toBe(false);
    expect((await storedToken()).value.uses).toEqual([]);
  });

  it('admits one of ten concurrent joins and consumes one token use', async () => {
    const waiting: Stored<JoinRecord>[] = [];
    for (let count = 0; count < 10; count += 1) waiting.push(await reserve());
    const changes = await Promise.all(waiting.map((join) => buildAdmission(join)));
    const results = await Promise.all(changes.map((change) => joins.admit(change)));
    expect(results.filter(Boolean)).toHaveLength(1);
    const winner = waiting[results.indexOf(true)]?.value.id;
    expect((await joins.admitted())?.joinId).toBe(winner);
    expect((await storedToken()).value.uses.map((use) => use.joinId)).toEqual([winner]);
  });

  it('admits one of ten concurrent joins that have separate tokens', async () => {
    const changes = [];
    for (let count = 0; count < 10; count += 1) {
      tokenId = `own${count}-${Math.random()}`;
      await tokens.create(makeToken(tokenId));
      changes.push(await buildAdmission(await reserve()));
    }
    const results = await Promise.all(changes.map((change) => joins.admit(change)));
    expect(results.filter(Boolean)).toHaveLength(1);
    const uses = await Promise.all(
      changes.map(async ({ updatedToken }) => required(await tokens.get(updatedToken.id)).value.uses.length),
    );
    expect(uses.reduce((sum, count) => sum + count, 0)).toBe(1);
  });

  it('consumes only one token use if the etcd response is lost', async () => {
    const lossy = createLossyEtcd(etcd, ['apply-and-lose']);
    const change = await buildAdmission(await reserve());
    expect(await createJoinsStore(lossy.etcd, tokens).admit(change)).toBe(true);
    expect((await storedToken()).value.uses).toHaveLength(1);
  });
});

describe('finish', () => {
  it('releases the admission key, returns the token use and keeps the record for a day, in one revision', async () => {
    const join = await admit(await reserve());
    const token = await storedToken();
    const record: JoinRecord = { ...join.value, phase: 'undone', undoneReason: 'why not' };
    expect(
      await joins.finish({ join, record, token: { stored: token, updatedToken: { ...token.value, uses: [] } } }),
    ).toBe(true);
    const finished = await storedJoin(record.id);
    const updatedToken = await storedToken();
    expect(finished.value).toMatchObject({ phase: 'undone', undoneReason: 'why not' });
    expect(await joins.admitted()).toBeNull();
    expect(updatedToken).toMatchObject({ lease: token.lease, modRevision: finished.modRevision, value: { uses: [] } });
    expect((await etcd.leaseKeepAliveOnce(finished.lease)).ttlSeconds).toBe(DAY_S);
  });

  it('keeps the token use of a promoted join', async () => {
    const join = await admit(await reserve());
    expect(await joins.finish({ join, record: { ...join.value, phase: 'promoted' } })).toBe(true);
    expect((await storedToken()).value.uses).toHaveLength(1);
    expect(await joins.admitted()).toBeNull();
  });

  it('does not release the admission key of another join', async () => {
    const admitted = await admit(await reserve());
    const waiting = await reserve();
    expect(await joins.finish({ join: waiting, record: { ...waiting.value, phase: 'undone' } })).toBe(true);
    expect((await joins.admitted())?.joinId).toBe(admitted.value.id);
  });

  it('succeeds for only one of five concurrent callers', async () => {
    const join = await admit(await reserve());
    const record: JoinRecord = { ...join.value, phase: 'promoted' };
    const results = await Promise.all(Array.from({ length: 5 }, () => joins.finish({ join, record })));
    expect(results.filter(Boolean)).toHaveLength(1);
  });

  it('fails without changes if the token changed since it was read', async () => {
    const join = await admit(await reserve());
    const token = await storedToken();
    await tokens.replace(token, { ...token.value, revokedAtMs: NOON_MS });
    expect(
      await joins.finish({
        join,
        record: { ...join.value, phase: 'undone' },
        token: { stored: token, updatedToken: { ...token.value, uses: [] } },
      }),
    ).toBe(false);
    expect((await storedJoin(join.value.id)).value.phase).toBe('checked');
    expect((await joins.admitted())?.joinId).toBe(join.value.id);
    expect((await storedToken()).value.uses).toHaveLength(1);
  });

  it('allows the next join to be admitted', async () => {
    const first = await admit(await reserve());
    const second = await reserve();
    await joins.finish({ join: first, record: { ...first.value, phase: 'promoted' } });
    await tokens.create(makeToken(`${tokenId}-2`));
    tokenId = `${tokenId}-2`;
    expect((await admit(second)).value.admittedAtMs).toBe(NOON_MS);
  });
});

describe('admission key', () => {
  it.each(['older', 'newer'])(
    'requires the expected revision for a second join, and exists until both finish (%s join first)',
    async (first) => {
      const older = await admit(await reserve());
      const waiting = await reserve();
      const { modRevision } = required(await joins.admitted());
      expect(await joins.admit({ ...(await buildAdmission(waiting)), admissionAt: modRevision - 1n })).toBe(false);
      expect(await joins.admit({ ...(await buildAdmission(waiting)), admissionAt: modRevision })).toBe(true);
      const newer = await storedJoin(waiting.value.id);
      const [finishedFirst, finishedSecond] = first === 'older' ? [older, newer] : [newer, older];
      expect(await joins.finish({ join: finishedFirst, record: { ...finishedFirst.value, phase: 'promoted' } })).toBe(
        true,
      );
      expect((await joins.admitted())?.joinId).toBe(finishedSecond.value.id);
      expect(await joins.finish({ join: finishedSecond, record: { ...finishedSecond.value, phase: 'promoted' } })).toBe(
        true,
      );
      expect(await joins.admitted()).toBeNull();
    },
  );
});

describe('an admitted join', () => {
  it('is replaced only at the expected revision, and stays without a lease', async () => {
    const join = await admit(await reserve());
    expect(await joins.replace(join, { ...join.value, phase: 'learner-added', memberId: 'abc' })).toBe(true);
    expect(await joins.replace(join, { ...join.value, phase: 'learner-added', memberId: 'def' })).toBe(false);
    expect(await storedJoin(join.value.id)).toMatchObject({ lease: 0n, value: { memberId: 'abc' } });
  });

  it('is listed together with queued joins', async () => {
    const first = await admit(await reserve());
    const second = await reserve();
    const ids = (await joins.list()).records.map(({ value }) => value.id);
    expect(ids).toEqual(expect.arrayContaining([first.value.id, second.value.id]));
    expect(ids).not.toContain(makeJoinId(999));
  });
});
