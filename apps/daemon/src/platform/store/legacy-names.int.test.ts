/** Checks against a real etcd that records keep the format of version 0.3.2, while the stores use the current names. */
import { toAlertKey } from '@quorate/core/alerts/incident';
import { toRulesText } from '@quorate/core/backup/rules-text';
import { BackupRulesSchema } from '@quorate/core/config/backup-schema';
import { startTestEtcd, type TestEtcd } from '@quorate/etcd/testing/start-test-etcd';
import { afterAll, beforeAll, beforeEach, expect, it } from 'vitest';
import { createApiTokensStore } from '../../modules/access/api-tokens/store';
import { createBackupPolicyStore } from '../../modules/backup/snapshots/policy-store';
import { createAlertsStore } from '../../modules/cluster/alerts/store';
import { createEventsStore } from '../events/store';
import { keys } from './keys';

let server: TestEtcd;
beforeAll(async () => {
  server = await startTestEtcd({ address: '127.0.83.47' });
});
afterAll(() => server?.stop());
beforeEach(async () => {
  await server.clear();
});

const signal = AbortSignal.timeout(120_000);

const readRaw = async (prefix: string) => {
  const { kvs } = await server.client.range({ prefix });
  return kvs.map(({ key, value }) => ({ key, record: JSON.parse(Buffer.from(value).toString()) }));
};

it('stores an event with its legacy type and finds it by its current type', async () => {
  const events = createEventsStore(server.client);
  const event = {
    v: 1,
    id: 'a1',
    type: 'vm.migrated',
    event_src_id: 'n1',
    at: '2026-01-02T03:04:05Z',
    subject: 'web',
    detail: '',
  } as const;
  await events.append(event);
  expect(await readRaw(keys.events)).toMatchObject([{ record: { type: 'vm.moved' } }]);
  expect((await events.page({ limit: 10, searchTexts: ['vm.migrated'] })).events).toEqual([event]);
});

it('stores the scope "vms" as "machines"', async () => {
  const tokens = createApiTokensStore(server.client);
  const unused = { ownerId: null, expiresAtMs: null, revokedAtMs: null, lastUsedAtMs: null, lastUsedFrom: null };
  await tokens.create(
    {
      v: 1,
      id: 't1',
      name: 'ci',
      role: 'operator',
      scopes: ['vms', 'jobs'],
      sha256: '0'.repeat(64),
      createdAtMs: 1,
      createdBy: 'ada',
      ...unused,
    },
    {},
  );
  expect(await readRaw(keys.apiToken('t1'))).toMatchObject([{ record: { scopes: ['machines', 'jobs'] } }]);
  expect((await tokens.get('t1', signal))?.value.scopes).toEqual(['vms', 'jobs']);
});

it('stores mutes and alerts under their legacy health codes', async () => {
  const alerts = createAlertsStore(server.client);
  const common = { v: 1, code: 'FILES_UNDER_REPLICATED', subject: 'n1', by: 'n2' } as const;
  const mute = { ...common, untilMs: 1, reason: '' };
  const incident = {
    ...common,
    severity: 'warning',
    title: '',
    why: '',
    evidence: '',
    remedy: '',
    episode: 1,
    sinceMs: 1,
    untilMs: null,
    told: {},
  } as const;
  await alerts.mute(mute, 600, { signal });
  await alerts.changeIncident(toAlertKey(incident), () => ({ value: incident }), { signal });
  const stored = { key: expect.stringContaining('/FILES_LACKING/n1'), record: { code: 'FILES_LACKING' } };
  expect(await readRaw(keys.alerts)).toMatchObject([stored, stored]);
  const { mutes, incidents } = await alerts.read({ signal });
  expect([mutes, incidents.get(toAlertKey(incident))]).toEqual([[mute], incident]);
  await alerts.unmute(mute, { signal });
  expect((await alerts.read({ signal })).mutes).toEqual([]);
});

it('stores the backup rule "per_replica" as "each", including after an update', async () => {
  const policies = createBackupPolicyStore(server.client);
  const rules = toRulesText(BackupRulesSchema.parse({ per_replica: true }));
  await policies.put({ v: 1, rules, setBy: 'ada', setAtMs: 1, edit: 'e1' }, 0n, {});
  const { per_replica: _renamed, ...others } = rules;
  expect((await readRaw(keys.backupPolicy))[0]?.record.rules).toEqual({ ...others, each: true });

  const found = await policies.find(signal);
  if (found?.record == null) throw new Error('the policy is unreadable');
  expect(found.record.rules.per_replica).toBe(true);
  await policies.put({ ...found.record, rules: { ...found.record.rules, per_replica: false } }, found.modRevision, {});
  expect((await readRaw(keys.backupPolicy))[0]?.record.rules).toEqual({ ...others, each: false });
});
