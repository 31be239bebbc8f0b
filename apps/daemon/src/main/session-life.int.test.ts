/** A session through what happens to it: its access token runs out under an open stream, and answers about the own account are lost on the way. */
// @module-tag extended

import { type AccessTokenKeeper, createAccessTokenKeeper } from '@quorate/client/access-token';
import { platformPorts } from '@quorate/client/ports';
import { createQuorateClient, type QuorateClient } from '@quorate/client/quorate-client';
import { ListAuditOutputSchema } from '@quorate/core/api/audit';
import type { SessionAnswer } from '@quorate/core/api/session';
import { Secret, TOTP } from 'otpauth';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import type { AppRouter } from '../api/router';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const ADDRESS = '127.0.43.20';
const FIRST_PASSWORD = 'four grey herons';
const NEXT_PASSWORD = 'nine quiet otters';
/** Of an access token, which ends with a whole second: it is renewed after 2.4 s, and good for 3 at least. */
const LIFE_MS = 4_000;

let replica: LocalReplica;
let losesAnswer = false;
beforeAll(async () => {
  replica = await createLocalReplica(ADDRESS, 'n0');
  const failpoint = (name: string) => {
    if (name !== 'once:ran' || !losesAnswer) return;
    losesAnswer = false;
    throw new Error('the answer is lost here');
  };
  await replica.serve({}, { failpoint, accessTokenMs: LIFE_MS });
  await replica.call('mutation', 'access.init', { userName: 'ada', password: FIRST_PASSWORD });
}, 40_000);
afterAll(() => replica?.remove());

/** The keeper believes in no life below half a minute: its time runs faster here, as that of the token does. */
const ports = {
  ...platformPorts,
  sleep: (ms: number, signal?: AbortSignal) => platformPorts.sleep((ms * LIFE_MS) / 30_000, signal),
};

/** A client that is signed in, and renews as the page does. */
const signIn = async (password: string) => {
  const ended = vi.fn();
  const keeper: AccessTokenKeeper<SessionAnswer> = createAccessTokenKeeper<SessionAnswer>({
    refresh: (signal) => client.api.session.refresh.mutate(undefined, { signal, context: { isRenewal: true } }),
    onRenewed: () => undefined,
    onEnded: ended,
    ports,
  });
  const client: QuorateClient<AppRouter> = createQuorateClient<AppRouter>({
    endpoints: [`http://${ADDRESS}:8080`],
    credentials: { get: keeper.get, renew: keeper.renew },
  });
  keeper.set(await client.api.session.signIn.mutate({ userName: 'ada', password }));
  return { api: client.api, ended, stop: keeper.stop };
};

describe('a stream', () => {
  it('outlives its access token again and again, and loses and repeats no event', { timeout: 60_000 }, async () => {
    const { api, ended, stop } = await signIn(FIRST_PASSWORD);
    const seen: string[] = [];
    const kinds: string[] = [];
    const failed = vi.fn();
    let opened = 0;
    const subscription = api.events.watch.subscribe(undefined, {
      onData: ({ data }) => {
        kinds.push(data.kind);
        seen.push(...data.events.filter(({ type }) => type === 'token.created').map(({ subject }) => subject));
      },
      onStarted: () => {
        opened += 1;
      },
      onError: failed,
    });
    await vi.waitFor(() => expect(kinds).toEqual(['reset']), { timeout: 5_000 });
    // Nothing happens meanwhile: a stream without news is renewed as well.
    await vi.waitFor(() => expect(opened).toBeGreaterThanOrEqual(3), { timeout: 20_000 });
    const minted: string[] = [];
    while (opened < 4) {
      const made = (await replica.call('mutation', 'joinTokens.create', { kind: 'cluster' })) as {
        token: { id: string };
      };
      minted.push(made.token.id);
      expect(ended).not.toHaveBeenCalled();
    }
    await vi.waitFor(() => expect(seen).toHaveLength(minted.length), { timeout: 10_000 });
    expect(seen).toEqual(minted);
    expect(new Set(kinds.slice(1))).toEqual(new Set(['news']));
    expect(failed).not.toHaveBeenCalled();
    expect(ended).not.toHaveBeenCalled();
    subscription.unsubscribe();
    stop();
  });
});

describe('a change of the own account whose answer is lost', () => {
  it('is answered to the same key as if nothing had been lost, and happens once', { timeout: 40_000 }, async () => {
    const { api, stop } = await signIn(FIRST_PASSWORD);
    const codeAt = (base32: string) =>
      new TOTP({ secret: Secret.fromBase32(base32.replaceAll(' ', '').toUpperCase()) }).generate();
    /** Loses the first answer, and asks twice more with the same key. */
    const askThrice = async <T>(
      ask: (once: { context: { idempotencyKey: string } }) => Promise<T>,
      key: string,
    ): Promise<T> => {
      const once = { context: { idempotencyKey: key } };
      losesAnswer = true;
      await expect(ask(once)).rejects.toMatchObject({ message: 'an unexpected internal error occurred' });
      const answer = await ask(once);
      expect(await ask(once)).toEqual(answer);
      return answer;
    };
    const { account } = api;
    expect(
      await askThrice(
        (once) => account.changePassword.mutate({ current: FIRST_PASSWORD, next: NEXT_PASSWORD }, once),
        'change',
      ),
    ).toEqual({ revoked: 0 });
    const password = NEXT_PASSWORD;
    const { secret } = await askThrice((once) => account.enableTwoFactor.mutate({ password }, once), 'begin');
    const code = codeAt(secret);
    const first = await askThrice((once) => account.confirmTwoFactor.mutate({ code }, once), 'confirm');
    const second = await askThrice((once) => account.newRecoveryCodes.mutate({ password }, once), 'codes');
    expect(second.recoveryCodes).toHaveLength(10);
    expect(second.recoveryCodes).not.toEqual(first.recoveryCodes);
    expect(await askThrice((once) => account.disableTwoFactor.mutate({ password }, once), 'remove')).toEqual({});
    const { entries } = ListAuditOutputSchema.parse(await replica.call('query', 'audit.list', { limit: 200 }));
    const done = entries
      .filter(({ action, result }) => action.startsWith('account.') && result === 'done')
      .map(({ action }) => action);
    expect(done.toReversed()).toEqual([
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
