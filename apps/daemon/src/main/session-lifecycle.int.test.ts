/**
 * Tests a session with the real client and an in-process replica. The access token expires during an open stream, and
 * responses to account changes are lost.
 */
// @module-tag extended

import { type AccessTokenManager, createAccessTokenManager } from '@quorate/client/access-token';
import { platformPorts } from '@quorate/client/ports';
import { createQuorateClient, type QuorateClient } from '@quorate/client/quorate-client';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import type { SessionResponse } from '@quorate/core/api/session';
import { Secret, TOTP } from 'otpauth';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import type { AppRouter } from '../api/router';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const ADDRESS = '127.0.43.20';
const FIRST_PASSWORD = 'four grey herons';
const NEXT_PASSWORD = 'nine quiet otters';
/**
 * The access token's lifetime. Expiry is rounded to a whole second, so a token is valid for at least 3 s. The client
 * renews it after 2.4 s.
 */
const TOKEN_LIFETIME_MS = 4_000;

let replica: LocalReplica;
let dropsNextResponse = false;
beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  const failpoint = (name: string) => {
    if (name !== 'mutation:ran' || !dropsNextResponse) return;
    dropsNextResponse = false;
    throw new Error('injected loss of the response');
  };
  await replica.serve({}, { failpoint, accessTokenMs: TOKEN_LIFETIME_MS });
  await replica.call('mutation', 'access.init', { userName: 'ada', password: FIRST_PASSWORD });
}, 40_000);
afterAll(() => replica?.remove());

/** The client assumes a token lifetime of at least 30 s, so its sleeps are scaled down to match the short lifetime. */
const ports = {
  ...platformPorts,
  sleep: (ms: number, signal?: AbortSignal) => platformPorts.sleep((ms * TOKEN_LIFETIME_MS) / 30_000, signal),
};

/** Returns a signed-in client that renews its access token as the dashboard does. */
const signIn = async (password: string) => {
  const onEnded = vi.fn();
  const tokenManager: AccessTokenManager<SessionResponse> = createAccessTokenManager<SessionResponse>({
    refresh: (signal) => client.api.session.refresh.mutate(undefined, { signal, context: { isRenewal: true } }),
    onRenewed: () => undefined,
    onEnded,
    ports,
  });
  const client: QuorateClient<AppRouter> = createQuorateClient<AppRouter>({
    endpoints: [`http://${ADDRESS}:8080`],
    credentials: { get: tokenManager.get, renew: tokenManager.renew },
  });
  tokenManager.set(await client.api.session.signIn.mutate({ userName: 'ada', password }));
  return { api: client.api, onEnded, stop: tokenManager.stop };
};

describe('an event stream', () => {
  it('survives several access token renewals without losing or repeating an event', { timeout: 60_000 }, async () => {
    const { api, onEnded, stop } = await signIn(FIRST_PASSWORD);
    const receivedIds: string[] = [];
    const kinds: string[] = [];
    const onError = vi.fn();
    let openCount = 0;
    const subscription = api.events.watch.subscribe(undefined, {
      onData: ({ data }) => {
        kinds.push(data.kind);
        receivedIds.push(...data.events.filter(({ type }) => type === 'token.created').map(({ subject }) => subject));
      },
      onStarted: () => {
        openCount += 1;
      },
      onError,
    });
    await vi.waitFor(() => expect(kinds).toEqual(['reset']), { timeout: 5_000 });
    // No events occur during this wait, which shows that an idle stream is also renewed.
    await vi.waitFor(() => expect(openCount).toBeGreaterThanOrEqual(3), { timeout: 20_000 });
    const createdIds: string[] = [];
    while (openCount < 4) {
      const created = (await replica.call('mutation', 'joinTokens.create', { kind: 'cluster' })) as {
        token: { id: string };
      };
      createdIds.push(created.token.id);
      expect(onEnded).not.toHaveBeenCalled();
    }
    await vi.waitFor(() => expect(receivedIds).toHaveLength(createdIds.length), { timeout: 10_000 });
    expect(receivedIds).toEqual(createdIds);
    expect(new Set(kinds.slice(1))).toEqual(new Set(['events']));
    expect(onError).not.toHaveBeenCalled();
    expect(onEnded).not.toHaveBeenCalled();
    subscription.unsubscribe();
    stop();
  });
});

describe('an account change whose response is lost', () => {
  it('is applied once, and a retry with the same idempotency key returns the original response', {
    timeout: 40_000,
  }, async () => {
    const { api, stop } = await signIn(FIRST_PASSWORD);
    const generateCode = (base32: string) =>
      new TOTP({ secret: Secret.fromBase32(base32.replaceAll(' ', '').toUpperCase()) }).generate();
    /** Drops the first response, and then retries twice with the same idempotency key. */
    const callWithLostResponse = async <T>(
      call: (callOptions: { context: { idempotencyKey: string } }) => Promise<T>,
      key: string,
    ): Promise<T> => {
      const callOptions = { context: { idempotencyKey: key } };
      dropsNextResponse = true;
      await expect(call(callOptions)).rejects.toMatchObject({ message: 'an unexpected internal error occurred' });
      const response = await call(callOptions);
      expect(await call(callOptions)).toEqual(response);
      return response;
    };
    const { account } = api;
    expect(
      await callWithLostResponse(
        (callOptions) => account.changePassword.mutate({ current: FIRST_PASSWORD, next: NEXT_PASSWORD }, callOptions),
        'change',
      ),
    ).toEqual({ revoked: 0 });
    const password = NEXT_PASSWORD;
    const { secret } = await callWithLostResponse(
      (callOptions) => account.enableTwoFactor.mutate({ password }, callOptions),
      'begin',
    );
    const code = generateCode(secret);
    const first = await callWithLostResponse(
      (callOptions) => account.confirmTwoFactor.mutate({ code }, callOptions),
      'confirm',
    );
    const second = await callWithLostResponse(
      (callOptions) => account.newRecoveryCodes.mutate({ password }, callOptions),
      'codes',
    );
    expect(second.recoveryCodes).toHaveLength(10);
    expect(second.recoveryCodes).not.toEqual(first.recoveryCodes);
    expect(
      await callWithLostResponse((callOptions) => account.disableTwoFactor.mutate({ password }, callOptions), 'remove'),
    ).toEqual({});
    const { entries } = ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { limit: 200 }));
    const actions = entries
      .filter(({ action, result }) => action.startsWith('account.') && result === 'done')
      .map(({ action }) => action);
    expect(actions.toReversed()).toEqual([
      'account.changePassword',
      'account.enableTwoFactor',
      'account.confirmTwoFactor',
      'account.newRecoveryCodes',
      'account.disableTwoFactor',
    ]);
    stop();
    (await signIn(NEXT_PASSWORD)).stop();
  });
});
