// Changes the cluster settings of in-process replicas. The tests of each group run in order and share their replicas.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { CreateApiTokenOutputSchema } from '@quorate/core/api/access';
import { ListSnapshotsOutputSchema } from '@quorate/core/api/backups';
import { ClusterStatusSchema } from '@quorate/core/api/cluster';
import { ClusterSettingsSchema } from '@quorate/core/api/cluster-settings';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { SettingsOutputSchema } from '@quorate/core/api/settings';
import { parseInvitation } from '@quorate/core/join/invitation';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { keys, keysForKind } from '../platform/store/keys';
import { POLL_OPTIONS } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, type Run, runEtcdctl } from './testing/local-replica';
import { createManifestClient, toDocument } from './testing/manifest-client';

const SECRET = 'the client secret of the test';
const OIDC = {
  'access.oidc.issuer': 'https://id.example.com',
  'access.oidc.client_id': 'quorate',
  'access.oidc.label': 'Example ID',
  'access.oidc.role_map': { admins: 'admin' },
};
const OIDC_WITH_SECRET = { ...OIDC, 'access.oidc.client_secret': SECRET };

const update = (replica: LocalReplica, input: object) => replica.call('mutation', 'settings.update', input);
const list = async (replica: LocalReplica) => ClusterSettingsSchema.parse(await replica.call('query', 'settings.list'));
const getStored = async (replica: LocalReplica, name: string) =>
  (await list(replica)).settings.find(({ key }) => key === name);
const getEffective = async (replica: LocalReplica, name: string) =>
  SettingsOutputSchema.parse(await replica.call('query', 'settings.show')).settings.find(({ key }) => key === name)
    ?.value;
const listChecks = async (replica: LocalReplica) =>
  ClusterStatusSchema.parse(await replica.call('query', 'cluster.status')).healthChecks.filter(({ code }) =>
    code.startsWith('SETTINGS_'),
  );
const getSignInLabel = async ({ address }: LocalReplica) =>
  ((await (await fetch(`http://${address}:8080/v1/session/start`)).json()) as { oidc: { label: string } | null }).oidc
    ?.label;
const init = (replica: LocalReplica) =>
  replica.call('mutation', 'access.init', { userName: 'ada', password: 'a password that is long enough' });

describe('the settings of one replica', () => {
  let replica: LocalReplica;
  let run: Run;
  beforeAll(async () => {
    replica = await createLocalReplica('127.0.166.1', 'n0');
    run = await replica.serve();
    await init(replica);
  }, 90_000);
  afterAll(() => replica?.remove());

  const createPatch = async (name: string, fields: object) => {
    const created = await replica.call('mutation', 'access.tokens.create', { name, ...fields });
    const authorization = `Bearer ${CreateApiTokenOutputSchema.parse(created).plaintext}`;
    return async (body: object, headers: object = {}) =>
      (
        await fetch(`http://${replica.address}:8080/v1/settings/cluster`, {
          method: 'PATCH',
          headers: { authorization, 'content-type': 'application/json', ...headers },
          body: JSON.stringify(body),
        })
      ).status;
  };

  it('applies a quota without a restart', async () => {
    await update(replica, { set: { 'kv.quota_bytes': '10' } });
    await expect.poll(() => getEffective(replica, 'kv.quota_bytes'), POLL_OPTIONS).toBe('10');
    const put = () => replica.call('mutation', 'kv.put', { key: 'a', value: 'more than ten bytes' });
    await expect(put()).rejects.toThrow('quota');
    await update(replica, { unset: ['kv.quota_bytes'] });
    await vi.waitFor(put, POLL_OPTIONS);
  });

  it.each([
    ['an invalid value', { 'node.lease': '1s' }, 'node.lease must be a whole number of seconds'],
    ['an incomplete group', { 'access.oidc.client_id': 'quorate' }, 'access.oidc.issuer is required'],
    ['a script', { 'virtual_ip.script': '/bin/sh' }, 'virtual_ip.script'],
  ])('rejects %s, and changes nothing', async (_, set, message) => {
    const { etag } = await list(replica);
    await expect(update(replica, { set: { 'vms.quota_count': 5, ...set } })).rejects.toThrow(message);
    expect((await list(replica)).etag).toBe(etag);
  });

  it('enables single sign-on, and shows its secret nowhere', async () => {
    await update(replica, { set: OIDC_WITH_SECRET });
    await expect.poll(() => getSignInLabel(replica), POLL_OPTIONS).toBe('Example ID');
    const file = join(replica.dataDir, 'settings.json');
    await expect.poll(() => readFile(file, 'utf8'), POLL_OPTIONS).toContain('id.example.com');
    const texts = [
      await readFile(file, 'utf8'),
      (await runEtcdctl(replica, 'get', '--prefix', keys.root)).stdout,
      JSON.stringify([await list(replica), await replica.call('query', 'settings.show')]),
      JSON.stringify(await replica.call('query', 'audit.list')),
    ];
    expect(texts.map((text) => [text.includes('id.example.com'), text.includes(SECRET)])).toEqual(
      Array(4).fill([true, false]),
    );
    await expect(update(replica, { set: { 'access.oidc.issuer': 'https://other.example.com' } })).rejects.toThrow(
      'client_secret must be set again',
    );
  });

  it('requires an administrator, a token without scopes for sign-in settings, and a current etag', async () => {
    const asOperator = await createPatch('operator', { role: 'operator' });
    const asScoped = await createPatch('scoped', { role: 'admin', scopes: ['settings', 'access'] });
    expect([
      await asOperator({ set: { 'vms.quota_count': 7 } }),
      await asScoped({ set: { 'access.oidc.default_role': 'admin' } }),
      await asScoped({ set: { 'vms.quota_count': 7 }, ifMatch: '0' }),
      await asScoped({ set: { 'vms.quota_count': 7 }, ifMatch: (await list(replica)).etag }),
    ]).toEqual([403, 403, 412, 200]);
  });

  it('applies a manifest once, keeps an omitted secret, and resets omitted keys', async () => {
    const client = await createManifestClient(replica, { name: 'manifests', role: 'admin' });
    const spec = { ...OIDC, 'node.heartbeat': '3s' };
    const apply = (fields: object) => client.apply([toDocument('ClusterSettings', 'cluster', { ...spec, ...fields })]);
    expect(await apply({})).toEqual(['update ClusterSettings cluster']);
    expect([await apply({}), await apply(OIDC_WITH_SECRET)]).toEqual([[], []]);
    expect(await client.export({ kinds: ['ClusterSettings'] })).toEqual([
      toDocument('ClusterSettings', 'cluster', spec),
    ]);
    expect((await getStored(replica, 'access.oidc.client_secret'))?.value).toBe('(hidden)');
    const invalid = toDocument('ClusterSettings', 'cluster', { 'node.lease': '1s' });
    expect(await client.listProblems([invalid])).toEqual([expect.stringContaining('INVALID_INPUT')]);
  });

  it('keeps its settings if the record is unreadable, and repairs it with the next change', async () => {
    await expect.poll(() => getEffective(replica, 'node.heartbeat'), POLL_OPTIONS).toBe('3s');
    await runEtcdctl(replica, 'put', keys.clusterSettings, 'not json');
    await expect.poll(() => listChecks(replica), POLL_OPTIONS).toMatchObject([{ code: 'SETTINGS_NOT_APPLIED' }]);
    expect(await getSignInLabel(replica)).toBe('Example ID');
    await update(replica, {});
    await expect.poll(() => listChecks(replica), POLL_OPTIONS).toEqual([]);
    expect(await getSignInLabel(replica)).toBe('Example ID');
  });

  it('encrypts the secret again when the cluster key is rotated', { tags: ['extended'] }, async () => {
    const readSecrets = async () =>
      JSON.parse(await readFile(join(replica.dataDir, 'settings.json'), 'utf8')).record.secrets;
    const before = await readSecrets();
    await replica.call('mutation', 'tasks.start', { kind: 'cluster-key.rotate' });
    await expect.poll(readSecrets, POLL_OPTIONS).not.toEqual(before);
    expect([await getSignInLabel(replica), (await list(replica)).replicas[0]?.problems]).toEqual(['Example ID', []]);
    await expect
      .poll(async () => JSON.stringify(await replica.call('query', 'events.list')), POLL_OPTIONS)
      .toContain('cluster-key.rotated');
  });

  it('does not return a removed identity provider with a restore', {
    tags: ['extended'],
    timeout: 180_000,
  }, async () => {
    await vi.waitFor(() => replica.call('mutation', 'backups.create'), POLL_OPTIONS);
    const { name } = await vi.waitUntil(
      async () => ListSnapshotsOutputSchema.parse(await replica.call('query', 'backups.list')).snapshots[0],
      POLL_OPTIONS,
    );
    await update(replica, { unset: ['access.oidc'], set: { 'node.lease': '2m' } });
    await expect.poll(() => getSignInLabel(replica), POLL_OPTIONS).toBeUndefined();
    expect(await replica.call('query', 'restore.plan', { name })).toMatchObject({
      preview: { changes: [{ kind: 'settings/cluster', action: 'kept' }] },
    });
    await replica.call('mutation', 'restore.start', { name, confirm: name });
    expect(await run.end).toBe('restart');
    run = await replica.serve();
    expect([await getSignInLabel(replica), (await getStored(replica, 'access.oidc.issuer'))?.value]).toEqual([
      undefined,
      null,
    ]);
    expect((await list(replica)).nodeLease.longestMs).toBe(120_000);
  });
});

describe('the settings of two replicas', { tags: ['extended'], timeout: 120_000 }, () => {
  let first: LocalReplica;
  let second: LocalReplica;
  const runs: Run[] = [];
  beforeAll(async () => {
    first = await createLocalReplica('127.0.166.2', 'n1');
    second = await createLocalReplica('127.0.166.3', 'n2');
    runs[0] = await first.serve();
    await init(first);
  }, 90_000);
  afterAll(async () => {
    for (const replica of [first, second]) await replica?.remove();
  });

  it('reach a joining replica', async () => {
    await update(first, { set: { ...OIDC_WITH_SECRET, 'node.lease': '45s' } });
    const { invitation } = CreateJoinTokenOutputSchema.parse(
      await first.call('mutation', 'joinTokens.create', { kind: 'cluster' }),
    );
    const { token, urls, caFingerprint } = parseInvitation(invitation);
    runs[1] = await second.serve({
      etcd: { mode: 'join' },
      cluster_join: { cp_url: urls.join(','), token, ca_fingerprint: caFingerprint },
    });
    expect([await getSignInLabel(second), await getEffective(second, 'node.lease')]).toEqual(['Example ID', '45s']);
  });

  it('apply to a replica that starts without quorum', async () => {
    await expect
      .poll(async () => (await list(first)).replicas.map(({ isCurrent }) => isCurrent), POLL_OPTIONS)
      .toEqual([true, true]);
    for (const run of runs) await run.stop();
    runs[1] = second.start();
    await expect.poll(() => getSignInLabel(second), POLL_OPTIONS).toBe('Example ID');
    expect([await getEffective(second, 'node.lease'), (await second.state())?.stage]).toEqual(['45s', 'starting']);
  });

  it("are overridden by a replica's configuration, which a health check reports until the values agree", async () => {
    runs[0] = await first.serve({ node: { lease: '1m', enabled: true, accel: 'tcg' } });
    await expect
      .poll(() => listChecks(second), POLL_OPTIONS)
      .toMatchObject([{ code: 'SETTINGS_DIFFER', evidence: 'n1: 1m (the configuration); n2: 45s' }]);
    expect((await getStored(second, 'node.lease'))?.overrides).toMatchObject([{ replica: 'n1', value: '1m' }]);
    expect((await list(second)).nodeLease).toEqual({ configuredMs: 45_000, grantedMs: 45_000, longestMs: 60_000 });
    await update(second, { set: { 'node.lease': '1m' } });
    await expect.poll(() => listChecks(second), POLL_OPTIONS).toEqual([]);
  });

  it('reach a running node, whose liveness lease follows the heartbeat interval', async () => {
    const readTtl = async () => {
      const { stdout } = await runEtcdctl(first, 'get', keysForKind('compute/nodes-alive').getKey('n1'), '-w', 'json');
      const lease = BigInt(/"lease":(\d+)/.exec(stdout)?.[1] ?? 0);
      return (await runEtcdctl(first, 'lease', 'timetolive', lease.toString(16))).stdout;
    };
    await expect.poll(readTtl, POLL_OPTIONS).toContain('granted with TTL(9s)');
    await update(second, { set: { 'node.heartbeat': '20s' } });
    await expect.poll(readTtl, POLL_OPTIONS).toContain('granted with TTL(39s)');
  });
});
