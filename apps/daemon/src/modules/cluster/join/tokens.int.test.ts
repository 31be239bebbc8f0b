// Tests the creation, listing, revocation and verification of join tokens against a real single-member etcd.

import { createHash } from 'node:crypto';
import { formatStoredSecret } from '@quorate/core/access/secret';
import { toAppError } from '@quorate/core/errors/app-error';
import { parseInvitation } from '@quorate/core/join/invitation';
import { formatJoinToken, TOKEN_SECRET_BYTES } from '@quorate/core/join/token';
import { createFakeClock } from '@quorate/kit/testing/fake-clock';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { keys } from '../../../platform/store/keys';
import { createEventToPut } from '../../../platform/store/testing/event-to-put';
import {
  type AdmittingReplica,
  FINGERPRINT,
  makeMutationContext,
  NEVER_ABORTED,
  REPLICA_URLS,
  startAdmittingReplica,
} from './testing/admitting-replica';
import { makeJoinId, NOON_MS } from './testing/join-fixtures';
import { createJoinTokens, verifyJoinToken } from './tokens';

let replica: AdmittingReplica;
beforeAll(async () => {
  replica = await startAdmittingReplica('127.0.24.21');
});
afterAll(() => replica?.server.stop());
beforeEach(() => replica.reset());

const verify = (plaintext: string, joinId = makeJoinId(1), nowMs = NOON_MS) =>
  verifyJoinToken({ store: replica.tokens, clock: createFakeClock(nowMs) }, { plaintext, joinId }, NEVER_ABORTED);
/** Returns all fields of a rejection that a joining host can see. */
const captureError = async (attempt: Promise<unknown>) => {
  const { code, message, hint, data } = await attempt.then(
    () => Promise.reject(new Error('expected the call to fail')),
    toAppError,
  );
  return { code, message, hint, data };
};
const recordUse = async (id: string, joinId: string) => {
  const stored = await replica.tokens.get(id);
  if (!stored) throw new Error('expected the token to exist');
  await replica.tokens.replace(stored, {
    ...stored.value,
    uses: [...stored.value.uses, { joinId, memberName: 'n1', atMs: NOON_MS, from: '127.0.24.200' }],
  });
};

describe('creating a join token', () => {
  it('returns an invitation with the token, the replica URLs and the CA fingerprint', async () => {
    const created = await replica.tokenService.create({ kind: 'cluster', name: 'rack 7' }, makeMutationContext());
    expect(parseInvitation(created.invitation)).toMatchObject({
      token: created.plaintext,
      urls: REPLICA_URLS,
      caFingerprint: FINGERPRINT,
    });
    expect(created.joinCommand).toContain(created.invitation);
    expect(created.token).toMatchObject({
      name: 'rack 7',
      state: 'active',
      maxUses: 1,
      uses: [],
      createdBy: 'administrator',
    });
    expect(Date.parse(created.token.expiresAt) - Date.parse(created.token.createdAt)).toBe(3_600_000);
  });

  it('creates node tokens that cannot be used to add a replica', async () => {
    const { plaintext, joinCommand } = await replica.tokenService.create({ kind: 'node' }, makeMutationContext());
    expect(joinCommand).toContain('quorated agent --invite');
    await expect(verify(plaintext)).rejects.toMatchObject({ code: 'JOIN_TOKEN_INVALID' });
  });

  it('states the role of a node and the name of a replaced host in the invitation', async () => {
    const replaces = { name: 'dead', enablesNode: false };
    const { invitation } = await replica.tokenService.create({ kind: 'node' }, makeMutationContext(), replaces);
    expect(parseInvitation(invitation)).toMatchObject({ role: 'node', name: 'dead' });
  });

  it('stores and lists the token without its secret', async () => {
    const { token, plaintext } = await replica.tokenService.create({ kind: 'cluster' }, makeMutationContext());
    const value = new TextDecoder().decode((await replica.etcd.get(keys.joinToken(token.id)))?.value);
    expect(value).not.toContain(plaintext.slice(-20));
    expect(JSON.stringify(await replica.tokenService.list(NEVER_ABORTED))).not.toContain(plaintext.slice(-20));
  });

  it('records an event with the creator but without the secret', async () => {
    const { token, plaintext } = await replica.tokenService.create(
      { kind: 'cluster', maxUses: 3 },
      makeMutationContext(),
    );
    expect(await replica.tokenEvents()).toEqual([
      { type: 'token.created', subject: token.id, detail: 'Created by administrator, valid for 3 uses' },
    ]);
    expect(JSON.stringify(await replica.tokenEvents())).not.toContain(plaintext.slice(-20));
  });
});

describe('retrying token creation with the same idempotency seed', () => {
  const seed = (label: string) => createHash('sha256').update(`seed of one request ${label}`).digest();
  const seededContext = (isRetry: boolean) => makeMutationContext({ idempotency: { seed, isRetry } });

  it('returns the same token and records only one event', async () => {
    const first = await replica.tokenService.create({ kind: 'cluster', name: 'rack 8' }, seededContext(false));
    const second = await replica.tokenService.create({ kind: 'cluster', name: 'rack 8' }, seededContext(true));
    expect(second).toEqual(first);
    expect((await replica.tokenService.list(NEVER_ABORTED)).filter(({ name }) => name === 'rack 8')).toHaveLength(1);
    expect((await replica.tokenEvents()).filter(({ subject }) => subject === first.token.id)).toHaveLength(1);
  });

  it('fails with CONFLICT if the ID belongs to a different token', async () => {
    const otherSeed = (label: string) => (label.endsWith('secret') ? Buffer.alloc(32, 9) : seed(label));
    await replica.tokenService.create({ kind: 'cluster' }, seededContext(false));
    const forged = replica.tokenService.create(
      { kind: 'cluster' },
      makeMutationContext({ idempotency: { seed: otherSeed, isRetry: true } }),
    );
    await expect(forged).rejects.toMatchObject({ code: 'CONFLICT' });
  });
});

describe('listing join tokens', () => {
  it('reports active, expired, revoked and exhausted tokens, newest first', async () => {
    const clock = createFakeClock(NOON_MS);
    const service = createJoinTokens({
      installerCaSha256: () => null,
      store: replica.tokens,
      clock,
      eventToPut: createEventToPut(replica.etcd),
      caFingerprint: FINGERPRINT,
      clusterToken: 'quorate-cluster',
      replicaUrls: () => REPLICA_URLS,
    });
    const ids: string[] = [];
    for (const ttl of [60_000, 3_600_000, 3_600_000, 3_600_000]) {
      ids.push((await service.create({ kind: 'cluster', ttl }, makeMutationContext())).token.id);
      await clock.advance(1_000);
    }
    await service.revoke(ids[1] ?? '', makeMutationContext());
    await recordUse(ids[2] ?? '', makeJoinId(1));
    await clock.advance(60_000);
    const listed = await service.list(NEVER_ABORTED);
    expect(listed.map(({ id, state }) => [id, state])).toEqual([
      [ids[3], 'active'],
      [ids[2], 'exhausted'],
      [ids[1], 'revoked'],
      [ids[0], 'expired'],
    ]);
    expect(listed[1]?.uses).toEqual([
      { joinId: makeJoinId(1), memberName: 'n1', at: new Date(NOON_MS).toISOString(), from: '127.0.24.200' },
    ]);
  });
});

describe('revoking a join token', () => {
  it('records only one event for concurrent requests', async () => {
    const { id } = await replica.createToken();
    const revoked = await Promise.all([1, 2, 3].map(() => replica.tokenService.revoke(id, makeMutationContext())));
    expect(revoked.map(({ state }) => state)).toEqual(['revoked', 'revoked', 'revoked']);
    expect((await replica.tokenEvents()).filter(({ type }) => type === 'token.revoked')).toHaveLength(1);
  });

  it('fails with NOT_FOUND for an unknown token', async () => {
    await expect(replica.tokenService.revoke('nosuchtoke', makeMutationContext())).rejects.toMatchObject({
      code: 'NOT_FOUND',
    });
  });
});

describe('verifyJoinToken', () => {
  it('accepts a token with a trailing newline', async () => {
    const { id, plaintext } = await replica.createToken();
    expect((await verify(`${plaintext}\n`)).value.id).toBe(id);
  });

  it('returns an identical error for every kind of invalid token', async () => {
    const known = await replica.createToken();
    const revoked = await replica.createToken();
    await replica.tokenService.revoke(revoked.id, makeMutationContext());
    const otherSecret = new Uint8Array(TOKEN_SECRET_BYTES).fill(7);
    const errors = await Promise.all([
      captureError(verify('')),
      captureError(verify('no token at all')),
      captureError(verify(`${known.plaintext.slice(0, -1)}${known.plaintext.endsWith('a') ? 'b' : 'a'}`)),
      captureError(verify(formatJoinToken({ id: 'aaaaaaaaaa', secret: otherSecret }))),
      captureError(verify(formatJoinToken({ id: known.id, secret: otherSecret }))),
      captureError(verify(formatStoredSecret('api', { id: known.id, secret: otherSecret }))),
      captureError(verify(revoked.plaintext)),
      captureError(verify(known.plaintext, makeJoinId(1), NOON_MS + 3_600_000)),
    ]);
    expect(errors[0]?.code).toBe('JOIN_TOKEN_INVALID');
    for (const error of errors) expect(error).toEqual(errors[0]);
  });

  it('accepts a token until its last millisecond', async () => {
    const { plaintext } = await replica.createToken();
    await expect(verify(plaintext, makeJoinId(1), NOON_MS + 3_599_999)).resolves.toBeDefined();
  });

  it('accepts an expired or revoked token from a join that has already used it', async () => {
    const { id, plaintext } = await replica.createToken();
    await recordUse(id, makeJoinId(1));
    await replica.tokenService.revoke(id, makeMutationContext());
    await expect(verify(plaintext, makeJoinId(1), NOON_MS + 86_400_000)).resolves.toBeDefined();
    await expect(verify(plaintext, makeJoinId(2))).rejects.toMatchObject({ code: 'JOIN_TOKEN_INVALID' });
  });
});
