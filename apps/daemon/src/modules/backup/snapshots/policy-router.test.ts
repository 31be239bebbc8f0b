import { type BackupPolicy, BackupPolicyOutputSchema } from '@quorate/core/api/backup-policy';
import { rulesTextOf } from '@quorate/core/backup/rules-text';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { AppError } from '@quorate/core/errors/app-error';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { OPERATOR_TOKEN } from '../../../api/testing/fake-access';
import { fakeServices } from '../../../api/testing/fake-services';
import { asAdmin, type ServedPublic, servePublic } from '../../../api/testing/serve-public';
import type { PolicyEditor } from './edit-policy';

const asOperator = { authorization: `Bearer ${OPERATOR_TOKEN}` };
const policy: BackupPolicy = {
  source: 'cluster',
  rules: rulesTextOf(BackupRulesSchema.parse({ enabled: true })),
  differing: [],
  setAt: '2026-06-06T03:15:00.000Z',
  setBy: 'ada',
  place: { dir: null, s3: null, pingHost: null },
  replicas: [{ replica: 'n1', dir: null, overrides: [], isFollowing: true }],
  isUnconfirmed: false,
  etag: '77',
};
const asked: unknown[] = [];
const changed = async (input: { readonly ifMatch?: string | undefined }) => {
  asked.push(input);
  if (input.ifMatch === '5') throw new AppError('STALE_EDIT', { message: 'changed', data: { etag: '77' } });
  return { before: null, after: policy };
};
const port: PolicyEditor = {
  get: async () => policy,
  preview: async (input) => {
    asked.push(input);
    return { removed: [], next: [] };
  },
  set: changed,
  reset: changed,
};

let served: ServedPublic;
beforeAll(async () => {
  served = await servePublic({ fake: fakeServices({ backupPolicy: port }) });
});
afterAll(() => served?.close());
beforeEach(() => {
  asked.length = 0;
});

const call = (
  method: string,
  path = '',
  given: { readonly body?: object; readonly headers?: Record<string, string> } = {},
) =>
  fetch(`${served.url}/v1/backups/policy${path}`, {
    method,
    headers: {
      ...asAdmin,
      ...(given.body === undefined ? {} : { 'content-type': 'application/json' }),
      ...given.headers,
    },
    ...(given.body === undefined ? {} : { body: JSON.stringify(given.body) }),
  });

describe('the policy of backups over REST', () => {
  it('is shown with its version, and what was shown can be sent back', async () => {
    const shown = await call('GET', '', { headers: asOperator });
    expect([shown.status, shown.headers.get('etag')]).toEqual([200, '"77"']);
    const { rules } = BackupPolicyOutputSchema.parse(await shown.json()).policy;
    expect((await call('PUT', '', { body: rules, headers: { 'if-match': '"77"' } })).status).toBe(200);
    expect(asked).toEqual([{ ...BackupRulesSchema.parse(rules), ifMatch: '77' }]);
  });

  it('is changed by administrators alone, and never over what somebody else has changed', async () => {
    expect((await call('PUT', '', { body: policy.rules, headers: asOperator })).status).toBe(403);
    expect((await call('DELETE', '', { headers: asOperator })).status).toBe(403);
    expect((await call('DELETE', '', { headers: { 'if-match': '"5"' } })).status).toBe(412);
    expect((await call('PUT', '', { body: { ...policy.rules, retention: 0 } })).status).toBe(400);
    expect(asked).toEqual([{ ifMatch: '5' }]);
  });

  it('is tried without changing anything', async () => {
    expect(
      await (await call('GET', '/preview?enabled=true&interval=1h&retention=3', { headers: asOperator })).json(),
    ).toEqual({ removed: [], next: [] });
    expect(asked).toMatchObject([{ enabled: true, interval: 3_600_000, retention: 3, copies: true, files: false }]);
  });
});
