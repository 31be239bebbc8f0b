import { CreateRecoveryKitOutputSchema } from '@quorate/core/api/recovery-kit';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { ACCESS_TOKEN, OPERATOR_TOKEN, VIEWER_TOKEN } from '../../../api/testing/fake-access';
import { fakeServices } from '../../../api/testing/fake-services';
import { type ServedPublic, servePublic } from '../../../api/testing/serve-public';

const PASSPHRASE = 'five grey herons and a cat';
const texts: (string | null)[] = [];
let served: ServedPublic;
beforeAll(async () => {
  const fake = fakeServices();
  const { mutations } = fake;
  const noted = {
    ...mutations,
    run: async (...[mutation, run]: Parameters<typeof mutations.run>) => {
      const ran = await run({ once: { seed: () => Buffer.alloc(32), isRepeat: false } });
      texts.push(mutation.key, ran.target, ran.after);
      return ran.outcome;
    },
  };
  served = await servePublic({ fake: { ...fake, mutations: noted } });
});
afterAll(() => served.close());
beforeEach(() => {
  served.services.calls.splice(0);
  texts.splice(0);
});

const ask = (token: string, body: object) =>
  fetch(`${served.url}/v1/recovery-kit`, {
    method: 'POST',
    headers: {
      authorization: `Bearer ${token}`,
      'content-type': 'application/json',
      'idempotency-key': 'a-key-of-this-request',
    },
    body: JSON.stringify(body),
  });

describe('POST /v1/recovery-kit', () => {
  it('answers the sealed kit and the name of its file; in the audit log stands whose it is, and its answer is not kept', async () => {
    const answer = await ask(ACCESS_TOKEN, { passphrase: PASSPHRASE, password: 'correct horse battery' });
    expect(answer.status).toBe(201);
    const { fileName, kit } = CreateRecoveryKitOutputSchema.parse(await answer.json());
    expect([fileName, kit.createdBy]).toEqual(['quorate-recovery-kit-c0ffee00c0ffee00-20260102.json', 'ada']);
    expect(served.services.calls).toEqual([{ name: 'recoveryKit', args: [{ passphrase: PASSPHRASE }, 'ada'] }]);
    expect(texts).toEqual([null, fileName, expect.stringContaining('"caFingerprint"')]);
    expect(texts.join()).not.toContain(kit.sealed);
  });

  it('makes nothing for whoever does not know the password, for operators, and for a short passphrase', async () => {
    const wrong = await ask(ACCESS_TOKEN, { passphrase: PASSPHRASE, password: 'a wrong password' });
    const operator = await ask(OPERATOR_TOKEN, { passphrase: PASSPHRASE });
    const short = await ask(ACCESS_TOKEN, { passphrase: 'short', password: 'x' });
    expect([wrong.status, operator.status, short.status]).toEqual([401, 403, 400]);
    expect(served.services.calls).toEqual([]);
  });
});

describe('GET /v1/recovery-kit', () => {
  it('tells every reader when the newest was made', async () => {
    const answer = await fetch(`${served.url}/v1/recovery-kit`, {
      headers: { authorization: `Bearer ${VIEWER_TOKEN}` },
    });
    expect([answer.status, await answer.json()]).toEqual([200, { last: null, problem: 'never' }]);
  });
});
