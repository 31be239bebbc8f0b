// Tests the recovery kit endpoints over HTTP with fake services, and records what would be stored for each mutation.

import { CreateRecoveryKitOutputSchema } from '@quorate/core/api/recovery-kit';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { ACCESS_TOKEN, OPERATOR_TOKEN, VIEWER_TOKEN } from '../../../api/testing/fake-access';
import { fakeServices } from '../../../api/testing/fake-services';
import { type ServedPublic, servePublic } from '../../../api/testing/serve-public';

const PASSPHRASE = 'five grey herons and a cat';
const recordedValues: (string | null)[] = [];
let served: ServedPublic;
beforeAll(async () => {
  const fake = fakeServices();
  const { mutations } = fake;
  const recordingMutations = {
    ...mutations,
    run: async (...[mutation, run]: Parameters<typeof mutations.run>) => {
      const result = await run({ idempotency: { seed: () => Buffer.alloc(32), isRetry: false } });
      recordedValues.push(mutation.key, result.target, result.after);
      return result.outcome;
    },
  };
  served = await servePublic({ fake: { ...fake, mutations: recordingMutations } });
});
afterAll(() => served.close());
beforeEach(() => {
  served.services.calls.splice(0);
  recordedValues.splice(0);
});

const requestKit = (token: string, body: object) =>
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
  it('returns the encrypted kit and its file name, and audits the request without storing the response', async () => {
    const response = await requestKit(ACCESS_TOKEN, { passphrase: PASSPHRASE, password: 'correct horse battery' });
    expect(response.status).toBe(201);
    const { fileName, kit } = CreateRecoveryKitOutputSchema.parse(await response.json());
    expect([fileName, kit.createdBy]).toEqual(['quorate-recovery-kit-c0ffee00c0ffee00-20260102.age', 'ada']);
    expect(served.services.calls).toEqual([{ name: 'recoveryKit', args: [{ passphrase: PASSPHRASE }, 'ada'] }]);
    expect(recordedValues).toEqual([null, fileName, expect.stringContaining('"caFingerprint"')]);
    expect(recordedValues.join()).not.toContain(kit.text.split('\n')[1]);
  });

  it('rejects a wrong password, an operator and a short passphrase', async () => {
    const wrong = await requestKit(ACCESS_TOKEN, { passphrase: PASSPHRASE, password: 'a wrong password' });
    const operator = await requestKit(OPERATOR_TOKEN, { passphrase: PASSPHRASE });
    const short = await requestKit(ACCESS_TOKEN, { passphrase: 'short', password: 'x' });
    expect([wrong.status, operator.status, short.status]).toEqual([401, 403, 400]);
    expect(served.services.calls).toEqual([]);
  });
});

describe('GET /v1/recovery-kit', () => {
  it('returns the state of the latest kit to a viewer', async () => {
    const response = await fetch(`${served.url}/v1/recovery-kit`, {
      headers: { authorization: `Bearer ${VIEWER_TOKEN}` },
    });
    expect([response.status, await response.json()]).toEqual([200, { last: null, problem: 'never' }]);
  });
});
