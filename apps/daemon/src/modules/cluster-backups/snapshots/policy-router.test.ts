// Tests the REST routes of the backup policy against a real HTTP server with a fake policy service.

import { type BackupPolicy, BackupPolicyOutputSchema } from '@quorate/core/api/backup-policy';
import { toRulesText } from '@quorate/core/cluster-backups/snapshots/rules-text';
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
  rules: toRulesText(BackupRulesSchema.parse({ enabled: true })),
  differing: [],
  setAt: '2026-06-06T03:15:00.000Z',
  setBy: 'ada',
  place: { dir: null, s3: null, pingHost: null },
  replicas: [{ replica: 'n1', dir: null, overrides: [], isFollowing: true }],
  isUnconfirmed: false,
  etag: '77',
};
const calls: unknown[] = [];
const recordChange = async (input: { readonly ifMatch?: string | undefined }) => {
  calls.push(input);
  if (input.ifMatch === '5') throw new AppError('STALE_EDIT', { message: 'changed', data: { etag: '77' } });
  return { before: null, after: policy };
};
const fakeEditor: PolicyEditor = {
  get: async () => policy,
  preview: async (input) => {
    calls.push(input);
    return { removed: [], next: [] };
  },
  set: recordChange,
  reset: recordChange,
};

let served: ServedPublic;
beforeAll(async () => {
  served = await servePublic({ fake: fakeServices({ backupPolicy: fakeEditor }) });
});
afterAll(() => served?.close());
beforeEach(() => {
  calls.length = 0;
});

const call = (
  method: string,
  path = '',
  options: { readonly body?: object; readonly headers?: Record<string, string> } = {},
) =>
  fetch(`${served.url}/v1/backups/policy${path}`, {
    method,
    headers: {
      ...asAdmin,
      ...(options.body === undefined ? {} : { 'content-type': 'application/json' }),
      ...options.headers,
    },
    ...(options.body === undefined ? {} : { body: JSON.stringify(options.body) }),
  });

describe('backup policy REST API', () => {
  it('returns the policy with an ETag, and accepts the returned rules in an update', async () => {
    const response = await call('GET', '', { headers: asOperator });
    expect([response.status, response.headers.get('etag')]).toEqual([200, '"77"']);
    const { rules } = BackupPolicyOutputSchema.parse(await response.json()).policy;
    expect((await call('PUT', '', { body: rules, headers: { 'if-match': '"77"' } })).status).toBe(200);
    expect(calls).toEqual([{ ...BackupRulesSchema.parse(rules), ifMatch: '77' }]);
  });

  it('rejects changes by non-admins, with a stale ETag or with invalid rules', async () => {
    expect((await call('PUT', '', { body: policy.rules, headers: asOperator })).status).toBe(403);
    expect((await call('DELETE', '', { headers: asOperator })).status).toBe(403);
    expect((await call('DELETE', '', { headers: { 'if-match': '"5"' } })).status).toBe(412);
    expect((await call('PUT', '', { body: { ...policy.rules, retention: 0 } })).status).toBe(400);
    expect(calls).toEqual([{ ifMatch: '5' }]);
  });

  it('previews a policy without changing it', async () => {
    expect(
      await (await call('GET', '/preview?enabled=true&interval=1h&retention=3', { headers: asOperator })).json(),
    ).toEqual({ removed: [], next: [] });
    expect(calls).toMatchObject([{ enabled: true, interval: 3_600_000, retention: 3, copies: true, files: false }]);
  });
});
