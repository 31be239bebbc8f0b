// Tests manifests through the REST API of a replica that is also a node, with real etcd and QEMU.

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdir } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import type { Pool } from '@quorate/core/api/pools';
import type { AuditEntry } from '@quorate/core/audit/entry';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { createApiHelpers, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';
import { createManifestClient, type ManifestClient, toDocument } from './testing/manifest-client';

const EXTENDED = { tags: ['extended'], timeout: 120_000 };
const DELETE = { mode: 'delete', allowDataLoss: true };
const ACCEPT = { acceptConsequences: 'all' };
const SSH_KEY = 'ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEB test';
const DISK = Buffer.alloc(2 ** 20).fill(Buffer.from([0x55, 0xaa]), 510, 512);
const sha256 = createHash('sha256').update(DISK).digest('hex');
const server = createServer(({ url }, response) => response.end(url === '/SUMS' ? `${sha256}  disk.raw\n` : DISK));
const getServerUrl = () => `http://127.0.0.1:${(server.address() as AddressInfo).port}/`;
let replica: LocalReplica;
let admin: ManifestClient;
let interruptsRounds = false;

const { getVm, mutate, expectJobSucceeds, waitForReadyNodes } = createApiHelpers(() => replica);
const vm = (metadata: string | object, spec: object = {}) =>
  toDocument('VM', metadata, { image: 'tiny', memory: '16MiB', powerState: 'stopped', ...spec });
const group = (metadata: string | object) => toDocument('SecurityGroup', metadata, { selector: 'app=none' });
const readKeys = async (prefix: string, ...options: string[]) =>
  (await runEtcdctl(replica, 'get', '--prefix', `/quorate/v1/${prefix}`, ...options)).stdout;
const listAuditEntries = async () =>
  ((await replica.call('query', 'audit.list', { limit: 200 })) as { entries: AuditEntry[] }).entries;
const countAuditEntries = async (action: string, target: string) =>
  (await listAuditEntries()).filter((entry) => entry.action === action && entry.target === target).length;

describe.skipIf(installedQemu === null)('manifests', () => {
  beforeAll(async () => {
    await once(server.listen(0, '127.0.0.1'), 'listening');
    replica = await createLocalReplica('127.0.145.11', 'r0');
    const failpoint = (name: string): void => {
      if (name === 'manifest-after-step' && interruptsRounds) throw new Error('interrupted');
    };
    await replica.serve({ node: { enabled: true, accel: 'tcg' }, workers: { http_allow_local: true } }, { failpoint });
    await waitForReadyNodes(1);
    admin = await createManifestClient(replica, { name: 'admin', role: 'admin' });
  });
  afterAll(async () => {
    server.close();
    killQemusUnder(replica.dataDir);
    await replica.remove();
  });

  it('reports all problems with their document and field, and changes nothing', async () => {
    const nics = [{ network: 'default', address: '10.92.0.9' }];
    const project = 'small';
    const documents = [
      group('valid'),
      vm('typo', { memory: '2GB', cpu: 1 }),
      group('valid'),
      vm('missing', { image: 'none', nics: [{ network: 'none' }] }),
      vm('first', { nics }),
      vm('second', { nics }),
      toDocument('Project', project, { quota: { memory: '24MiB' } }),
      vm({ name: 'a', project }),
      vm({ name: 'b', project }),
      toDocument('LoadBalancer', { name: 'lb', project }, { port: 80, selector: 'a=b', published: { port: 28_080 } }),
      { ...group('other'), kind: 'Pod' },
      vm('catalog', { image: 'debian/1' }),
      vm('firmware', { firmware: 'bios', secureBoot: true }),
      group({ name: 'lost', project: 'none' }),
    ];

    expect(await admin.listProblems(documents)).toEqual([
      '1 spec.memory INVALID_INPUT',
      '1 spec.cpu INVALID_INPUT',
      '2 metadata.name INVALID_INPUT',
      '3 spec.image NOT_FOUND',
      '3 spec.nics.0.network NOT_FOUND',
      '4 spec.nics.0.address IN_USE',
      '5 spec.nics.0.address IN_USE',
      '8 spec.memory QUOTA_EXCEEDED',
      '9 spec.published.port PROJECT_RESTRICTED',
      '10 kind INVALID_INPUT',
      '11 spec.image INVALID_INPUT',
      '12 spec INVALID_INPUT',
      '13 metadata.project NOT_FOUND',
    ]);
    expect(await admin.export({ kinds: ['Project', 'SecurityGroup', 'VM'] })).toEqual([]);
  });

  it('reports NICs that the apply would reject', async () => {
    const range = { first: '192.0.2.10', last: '192.0.2.99' };
    const lan = { type: 'bridge', bridge: 'br0', cidr: '192.0.2.0/24', range };
    const floating = { nics: [{ network: 'lan', allowedAddresses: ['192.0.2.50'] }] };
    const documents = [
      toDocument('Network', 'lan', lan),
      toDocument('Network', 'twin', { type: 'overlay', cidr: '10.92.0.0/24' }),
      toDocument('Project', 'other', { bridges: ['lan'] }),
      vm('route', { nics: [{ network: 'lan', defaultRoute: true }] }),
      vm('overlap', { nics: [{ network: 'default' }, { network: 'twin' }] }),
      vm('own', { nics: [{ network: 'lan', address: '192.0.2.20', allowedAddresses: ['192.0.2.16/29'] }] }),
      vm('first', floating),
      vm('second', floating),
    ];

    expect(await admin.listProblems(documents)).toEqual([
      '3 spec.nics.0.defaultRoute INVALID_INPUT',
      '4 spec.nics INVALID_INPUT',
      '5 spec.nics.0.address INVALID_INPUT',
    ]);
    expect(await admin.listProblems([...documents, vm({ name: 'third', project: 'other' }, floating)])).toContain(
      '8 spec.nics.0.allowedAddresses IN_USE',
    );
  });

  it('reports the network budgets that the documents would exceed together', async () => {
    const project = 'tight';
    const inbound = [{ protocol: 'any', peer: { type: 'network' } }];
    const groups = ['a', 'b'].map((name) => toDocument('SecurityGroup', { name, project }, { selector: '', inbound }));
    const documents = [...groups, vm({ name: 'a', project }), vm({ name: 'b', project })];
    const findProblems = async (budgets: object) =>
      (await admin.plan([...documents, toDocument('Project', project, { budgets })])).problems;
    const exceeding = (document: number, required: number) => [
      { document, code: 'QUOTA_EXCEEDED', message: expect.stringContaining(`(networkEntries): ${required} required`) },
    ];

    expect(await findProblems({ networkEntries: 21 })).toMatchObject(exceeding(1, 22));
    expect(await findProblems({ networkEntries: 23 })).toMatchObject(exceeding(3, 24));
    expect(await findProblems({ networkEntries: 24, nics: 1 })).toEqual([]);
  });

  it('prunes only what the same set created in the same project', async () => {
    const options = { set: 'app', prune: true };
    const createByHand = (name: string) => mutate('securityGroups.create', toCreateInput(name, { selector: 'a=b' }));
    await createByHand('adopted');
    await admin.apply([toDocument('Project', 'blog'), group({ name: 'own', project: 'blog' })], options);
    await admin.apply([group('foreign')], { set: 'other' });
    await admin.apply(['kept', 'own', 'adopted', 'foreign', 'recreated'].map(group), options);
    await mutate('securityGroups.delete', { name: 'recreated' });
    await createByHand('recreated');

    expect(await admin.listProblems([group('kept')], { ...options, confirmed: [] })).toEqual(['null  CONFLICT']);
    expect(await admin.apply([group('kept')], options)).toEqual(['delete SecurityGroup own']);
    expect(await admin.apply([group('kept')], options)).toEqual([]);
  });

  it('limits a developer to their project, and a token to its scopes', async () => {
    const hidden = group({ name: 'hidden', project: 'red' });
    await admin.apply([toDocument('Project', 'red'), toDocument('Project', 'blue'), hidden]);
    const token = { name: 'developer', role: 'member', projectRoles: { blue: 'developer' } };
    const developer = await createManifestClient(replica, token);
    const scoped = await createManifestClient(replica, { name: 'scoped', role: 'admin', scopes: ['kv'] });

    expect(await developer.apply([group('own')], { set: 'app', prune: true })).toEqual([
      'create SecurityGroup own.blue',
    ]);
    expect((await developer.export({})).map(({ metadata }) => metadata.name)).toEqual(['blue', 'own']);
    await expect(developer.export({ name: 'hidden.red' })).rejects.toThrow('NOT_FOUND');
    for (const options of [{}, DELETE]) {
      const plan = await developer.plan([hidden], options);
      expect(plan).toMatchObject({ resources: [], problems: [{ code: 'FORBIDDEN' }] });
      expect(await developer.plan([group({ name: 'missing', project: 'red' })], options)).toEqual(plan);
    }
    expect(
      await developer.listProblems([
        toDocument('Project', 'blue', { pools: ['*'] }),
        toDocument('Project', 'red'),
        vm('spy', { nics: [{ network: 'default.red' }] }),
        toDocument('Network', { name: 'default', project: 'red' }, { type: 'bridge', bridge: 'br0' }),
      ]),
    ).toEqual(['0  FORBIDDEN', '1 metadata FORBIDDEN', '2 spec.nics.0.network NOT_FOUND', '3 metadata FORBIDDEN']);
    expect(await scoped.listProblems([hidden])).toEqual(['0 metadata FORBIDDEN']);
    expect(await scoped.export({ kinds: ['SecurityGroup', 'Project'] })).toEqual([]);
  });

  it('changes nothing when a developer applies the response of `vms.get`', async () => {
    await admin.apply([toDocument('Project', 'yellow')]);
    const token = { name: 'reader', role: 'member', projectRoles: { yellow: 'developer' } };
    const developer = await createManifestClient(replica, token);
    const disks = [{ limits: { bytesPerSecond: '10MiB' } }, { size: '1MiB', detached: true }];
    const documents = [vm({ name: 'read', labels: { a: 'b' } }, { disks, cloudInit: { user: 'ada' }, spread: ['db'] })];
    await developer.apply(documents);
    expect(await developer.apply([await getVm('read.yellow')])).toEqual([]);
    await developer.apply(documents, DELETE);
  });

  it('accepts common spellings without a lasting difference, and publishes only requested ports', async () => {
    const forward = { protocol: 'TCP', hostPort: 23_080, guestPort: 80, clientAddress: 'preserve' };
    const nics = [{ network: 'default', mac: '00-50-56-AB-CD-EF', forwards: [forward] }];
    const inbound = [{ protocol: 'tcp', ports: [22, 80], peer: { type: 'any' } }];
    const toDocuments = (spec: object) => [
      vm('spelled', { nics, cloudInit: { sshKeys: [SSH_KEY] }, ...spec }),
      toDocument('SecurityGroup', 'spelled', { selector: 'app=none', inbound }),
    ];
    const readNic = async () => (await getVm('spelled')).status.nics[0];
    await admin.apply(toDocuments({ forwardSsh: true }));
    expect(await admin.apply(toDocuments({ forwardSsh: true }))).toEqual([]);
    expect(await readNic()).toMatchObject({
      mac: '00:50:56:ab:cd:ef',
      forwards: [{ guestPort: 80 }, { guestPort: 22 }],
    });
    await admin.apply(toDocuments({}));
    expect((await readNic())?.forwards).toEqual([{ ...forward, protocol: 'tcp' }]);
    await admin.apply(toDocuments({}), DELETE);
  });

  it('audits a denied manifest without its documents, but not an invalid manifest', async () => {
    const operator = await createManifestClient(replica, { name: 'audited', role: 'operator' });
    const denied = [toDocument('Project', 'green'), vm('allowed', { cloudInit: { password: 'not for the log' } })];
    await operator.listProblems([vm('invalid', { cpus: 0 })]);
    await operator.plan(denied);
    await operator.listProblems(denied);
    const entries = (await listAuditEntries()).filter(({ actor }) => actor.name === 'audited');
    const denial = { code: 'FORBIDDEN', input: expect.stringContaining('requires the admin role') };
    expect(entries).toMatchObject([
      { action: 'manifests.applyRound', ...denial },
      { action: 'manifests.plan', ...denial },
    ]);
    expect(JSON.stringify(entries)).not.toContain('not for the log');
  });

  it(
    'creates a set in any order, changes nothing the second time, and recreates it from an export',
    EXTENDED,
    async () => {
      const named = (name: string) => ({ name, project: 'shop', labels: { app: 'shop' }, description: 'Shop' });
      const cloudInit = { password: 'hidden-1', sshKeys: [SSH_KEY], userData: '#!/bin/sh\necho hidden-2' };
      const disks = [{ size: '8192KiB' }, { slot: 2, size: '2MiB', limits: { iops: 50 } }, { slot: 3, detached: true }];
      const documents = [
        toDocument('BackupPolicy', named('nightly'), {
          selector: '',
          schedule: { cron: '0 3 1 1 *' },
          destination: { node: 'r0' },
        }),
        toDocument('LoadBalancer', named('lb'), { network: 'lan', port: 80, selector: 'app=shop' }),
        vm(named('app'), {
          image: 'base-1.0',
          cloudInit,
          forwardSsh: true,
          nics: [{ network: 'lan' }],
          spread: ['db'],
        }),
        vm(named('db'), { disks, nics: [{ network: 'lan', address: '10.77.0.3' }], startOrder: 5 }),
        toDocument('Image', named('base-1.0'), {
          url: `${getServerUrl()}?key=hidden-3`,
          sha256,
          defaults: { memory: '32MiB' },
        }),
        group(named('firewall')),
        toDocument('Network', named('lan'), { cidr: '10.77.0.0/24', rules: { deny: ['192.0.2.0/24'] } }),
        toDocument('Project', 'shop', { publishedPorts: '22000-22099', quota: { disk: '1100MiB' } }),
      ];
      const options = { set: 'shop' };
      expect(JSON.stringify(await admin.plan(documents))).not.toContain('hidden-');

      expect(await admin.apply(documents, options)).toHaveLength(documents.length);
      expect((await getVm('app.shop')).status.nics[0]?.forwards).toMatchObject([{ guestPort: 22 }]);
      const exported = await admin.export(options);
      expect(exported).toHaveLength(documents.length);
      const readRecords = async () => JSON.parse(await readKeys('compute/vms/', '-w', 'json')).kvs;
      const records = await readRecords();
      expect(await admin.apply(documents, { ...options, prune: true })).toEqual([]);
      expect(await admin.apply(exported, options)).toEqual([]);
      expect(await readRecords()).toEqual(records);
      expect(JSON.stringify(exported) + (await readKeys(''))).not.toContain('hidden-');

      const network = toDocument('Network', named('lan'), { cidr: '10.78.0.0/24' });
      expect(await admin.listProblems([network])).toEqual(['0 spec.cidr INVALID_INPUT']);
      expect(await admin.listProblems([network], DELETE)).toEqual(['0  IN_USE']);
      const relabeled = exported.map((entry) => ({ ...entry, metadata: { ...entry.metadata, labels: { a: 'b' } } }));
      await admin.apply(relabeled);
      expect(await admin.export(options)).toEqual(relabeled);
      expect(await admin.apply(documents.toReversed(), DELETE)).toHaveLength(documents.length);
      expect(await admin.export(options)).toEqual([]);
      await admin.apply(exported, options);
      expect(await admin.export(options)).toEqual(exported);
    },
  );

  it('applies several changes to a running VM, and says which need a restart', EXTENDED, async () => {
    const spec = { powerState: 'running', nics: [], cloudInit: { password: 'first' } };
    await admin.apply([vm('busy', spec)]);
    const disks = [{ size: '8MiB' }, { size: '1MiB' }];
    const changed = [vm('busy', { ...spec, cpus: 2, startOrder: 1, disks, cloudInit: { password: 'second' } })];

    const { resources } = await admin.plan(changed);
    expect(resources[0]?.changes.filter(({ needsRestart }) => needsRestart)).toEqual([
      { path: ['spec', 'cpus'], from: 1, to: 2, needsRestart: true },
      { path: ['spec', 'cloudInit', 'password'], isSecret: true, needsRestart: true },
    ]);
    await admin.apply(changed);
    expect(await getVm('busy')).toMatchObject({
      spec: { cpus: 2 },
      status: { state: 'running', isRestartNeeded: true, disks: [{ sizeBytes: 8 * 2 ** 20 }, { sizeBytes: 2 ** 20 }] },
    });
    await mutate('tasks.start', { kind: 'cluster-key.rotate' });
    await expect
      .poll(() => replica.call('query', 'tasks.get', { id: 'cluster-key.rotate' }), { timeout: 30_000 })
      .toMatchObject({ state: 'succeeded' });
    expect(await admin.apply(changed)).toEqual([]);
    await expectJobSucceeds('vms.setCloudInit', { name: 'busy', password: 'manual' });
    expect(await admin.apply(changed)).toEqual(['update VM busy']);
    await admin.apply(changed, DELETE);
  });

  it('destroys data only on request, and never that of a protected VM or a clone', EXTENDED, async () => {
    const options = { set: 'data', prune: true };
    const allowed = { ...options, allowDataLoss: true };
    const sources = { x86_64: { files: ['disk.raw'], checksums: 'SUMS' } };
    await mutate('imageCatalogs.set', {
      name: 'test',
      url: getServerUrl(),
      images: [{ version: '1', title: 'Test', sources }],
    });
    await admin.apply([vm('data', { disks: [{ size: '8MiB' }, {}], deletionProtection: true })], options);
    const withOneDisk = [vm('data', { disks: [{}] })];
    const withNewImage = [vm('data', { image: 'test/1' })];
    const withoutVm = [group('data')];

    for (const documents of [withOneDisk, withNewImage, withoutVm])
      expect(await admin.listProblems(documents, allowed)).toEqual([expect.stringContaining('VM_PROTECTED')]);
    await admin.apply(
      [vm('data', { deletionProtection: false, nics: [{ network: 'default', model: 'e1000e' }] })],
      ACCEPT,
    );
    for (const documents of [withOneDisk, withNewImage, withoutVm])
      expect(await admin.listProblems(documents, options)).toEqual([expect.stringContaining('DATA_LOSS_NOT_ALLOWED')]);
    expect(await admin.listProblems([vm('data', { diskSize: '4MiB' })], allowed)).toEqual([
      '0 spec.diskSize INVALID_INPUT',
    ]);

    await admin.apply(withOneDisk, allowed);
    expect((await getVm('data')).status.disks).toHaveLength(1);
    await expectJobSucceeds('vms.clone', { name: 'data', as: 'copy' });
    expect(await admin.apply(withNewImage, allowed)).toEqual(['replace VM data']);
    expect(await admin.apply(withNewImage, options)).toEqual([]);
    expect(await admin.export({ set: 'data' })).toMatchObject([{ spec: { disks: [{ image: 'test/1' }] } }]);
    expect(await admin.apply(withoutVm, allowed)).toEqual(['delete VM data', 'create SecurityGroup data']);
  });

  it('deletes no VM or disk whose replacement would be denied, and shows what is reset', EXTENDED, async () => {
    const allowed = { allowDataLoss: true };
    const setLimits = (spec: object) => admin.apply([toDocument('Project', 'team', spec)]);
    const image = { url: `${getServerUrl()}disk.raw`, sha256 };
    await admin.apply([toDocument('Project', 'team'), toDocument('Image', { name: 'next', project: 'team' }, image)]);
    const token = { name: 'team', role: 'member', projectRoles: { team: 'developer' } };
    const developer = await createManifestClient(replica, token);
    await developer.apply([vm('old', { cpus: 2, disks: [{}, { image: 'tiny', size: '2MiB' }] })]);
    const { metadata, status } = await getVm('old.team');
    const { nics, disks } = status;
    const newVm = [vm('old', { image: 'next', cloudInit: { password: 'not for the plan' } })];
    const newDisk = [vm('old', { disks: [{}, { image: 'next', size: '2MiB' }] })];
    const withMac = [vm('old', { image: 'next', nics: [{ network: 'default', mac: nics[0]?.mac }] })];

    const plan = await developer.plan(newVm, allowed);
    expect.soft(plan.resources[0]?.changes).toContainEqual({ path: ['spec', 'cpus'], from: 2 });
    expect(JSON.stringify(plan)).not.toContain('not for the plan');
    expect.soft((await developer.plan(withMac, allowed)).problems).toMatchObject([{ code: 'FORBIDDEN' }]);
    const networkConfig = `{ version: 2, ethernets: { first: { match: { macaddress: "${nics[0]?.mac}" } } } }`;
    expect((await developer.plan([vm('old', { cloudInit: { networkConfig } })])).problems).toEqual([]);
    const withOldConfig = [vm('old', { image: 'next', cloudInit: { networkConfig } })];
    expect(await developer.listProblems(withOldConfig, allowed)).toEqual(['0 spec.cloudInit INVALID_INPUT']);
    await setLimits({ pools: ['missing'] });
    expect(await developer.listProblems(newVm, allowed)).toEqual([expect.stringContaining('NOT_FOUND')]);
    const limits = { QUOTA_EXCEEDED: { quota: { disk: '1MiB' } }, PROJECT_RESTRICTED: { pools: [] } };
    for (const [code, spec] of Object.entries(limits)) {
      await setLimits(spec);
      for (const documents of [newVm, newDisk])
        expect(await developer.listProblems(documents, allowed)).toEqual([expect.stringContaining(code)]);
    }
    expect(await getVm('old.team')).toMatchObject({ metadata: { id: metadata.id }, status: { disks } });
    await setLimits({ quota: { cpus: 2 } });
    // The added VM fits only after the old VM has released its CPUs.
    expect(await developer.apply([...newVm, vm('added')], allowed)).toEqual([
      'replace VM old.team',
      'create VM added.team',
    ]);
  });

  it('connects schedules and spread rules to a replaced VM in the same apply', EXTENDED, async () => {
    const image = toDocument('Image', 'first', { url: `${getServerUrl()}disk.raw`, sha256 });
    const job = { kind: 'vm.backup', payload: { vm: 'renewed' } };
    const schedule = toDocument('Schedule', 'renewed', { timing: { cron: '0 3 1 1 *' }, job });
    const others = [image, vm('apart', { spread: ['renewed'] }), schedule];
    await admin.apply([image, vm('renewed', { image: 'first' })]);
    await admin.apply(others);
    const documents = [...others, vm('renewed')];
    expect(await admin.apply(documents, { allowDataLoss: true })).toEqual(['replace VM renewed']);
    expect(await admin.apply(documents)).toEqual([]);
    await admin.apply(documents, DELETE);
  });

  it('replaces a busy VM once it is idle, without holding back another replacement', EXTENDED, async () => {
    const image = toDocument('Image', 'blank', { url: `${getServerUrl()}disk.raw`, sha256 });
    await admin.apply([image, vm('idle', { image: 'blank' }), vm('busy', { image: 'blank', powerState: 'running' })]);
    // A VM without an operating system ignores the request to shut down.
    await replica.call('mutation', 'vms.stop', { name: 'busy' });
    const documents = [vm('idle'), vm('busy')];
    const round = await admin.runRound(documents, { allowDataLoss: true, ...ACCEPT });
    expect(round).toMatchObject({ state: 'waiting', submitted: [{ resource: 'VM idle' }] });
    const replacement = { id: round.submitted[0]?.jobId };
    const showReplacement = () => replica.call('query', 'jobs.show', replacement);
    await expect.poll(showReplacement, { timeout: 30_000 }).toMatchObject({ phase: 'succeeded' });
    await replica.call('mutation', 'vms.stop', { name: 'busy', force: true });
    expect(await admin.apply(documents, { allowDataLoss: true, ...ACCEPT })).toEqual(['replace VM busy']);
    await admin.apply([image, ...documents], DELETE);
  });

  it('requires slots to remove one of several data disks', EXTENDED, async () => {
    const options = { allowDataLoss: true };
    await admin.apply([vm('slots', { disks: [{}, { size: '1MiB' }, { size: '2MiB' }] })]);

    expect(await admin.listProblems([vm('slots', { disks: [{}, { size: '2MiB' }] })], options)).toEqual([
      '0 spec.disks.1.slot INVALID_INPUT',
    ]);
    await admin.apply([vm('slots', { disks: [{}, { slot: 2, size: '2MiB' }] })], options);
    expect((await getVm('slots')).status.disks).toMatchObject([{ slot: 0 }, { slot: 2 }]);
  });

  it('sets and resets mutable fields, and moves a VM off a network before pruning it', EXTENDED, async () => {
    const options = { set: 'edit', prune: true, allowDataLoss: true };
    const policy = { selector: 'a=b', schedule: { cron: '0 3 1 1 *' }, destination: { node: 'r0' } };
    const plain = [
      vm('edit', { disks: [{}, {}], nics: [{ network: 'default' }] }),
      toDocument('LoadBalancer', 'front', { port: 80, selector: 'a=b' }),
      toDocument('Image', 'edit', { url: getServerUrl(), sha256 }),
      toDocument('BackupPolicy', 'edit', policy),
      toDocument('Network', 'default', { rules: {} }),
    ];
    const edited = [
      vm('edit', {
        disks: [{ limits: { bytesPerSecond: '10MiB' } }, { detached: true }],
        nics: [
          { network: 'default', forwards: [{ hostPort: 28_081, guestPort: 80 }] },
          { network: 'uplink', vlan: 5, antiSpoofing: true, defaultRoute: true },
          { network: 'uplink', trunks: '10, 20-29' },
        ],
        placement: { preferredNodeSelectors: ['a=b'] },
      }),
      toDocument('LoadBalancer', 'front', { port: 80, targetPort: 8_080, selector: 'a=b' }),
      toDocument('Image', 'edit', { url: getServerUrl(), sha256, isPublic: true }),
      toDocument('BackupPolicy', 'edit', { ...policy, retention: { newest: 1 } }),
      toDocument('Network', 'default', { rules: { allow: ['api'] }, dns: ['192.0.2.53'], mtu: 1_300 }),
      toDocument('Network', 'uplink', { type: 'bridge', bridge: 'br-missing' }),
    ];
    await admin.apply(plain, options);
    const exported = await admin.export({});

    expect(await admin.listProblems(edited)).toEqual(['3 spec.retention.newest DATA_LOSS_NOT_ALLOWED']);
    expect(await admin.apply(edited, options)).toHaveLength(edited.length);
    expect(await admin.apply(edited, options)).toEqual([]);
    expect(await admin.apply(await admin.export({}))).toEqual([]);
    expect(await admin.apply(plain, options)).toContain('delete Network uplink');
    expect(await admin.export({})).toEqual(exported);
    await admin.apply([vm('edit', { cpus: 2, nics: [], powerState: 'running' })]);
    expect(await getVm('edit')).toMatchObject({
      spec: { cpus: 2 },
      status: { state: 'running', isRestartNeeded: false },
    });
    await admin.apply([vm('edit')], ACCEPT);
    expect((await getVm('edit')).status.pid).toBeNull();
  });

  it('reports a failed job without repeating it, and creates nothing that depends on it', EXTENDED, async () => {
    const image = toDocument('Image', 'corrupt', { url: getServerUrl(), sha256: '0'.repeat(64) });

    expect(await admin.tryApply([vm('blocked', { image: 'corrupt' }), image])).toMatchObject({
      state: 'failed',
      problems: [{ document: 1, message: expect.stringMatching(/checksum/) }],
    });
    expect(await countAuditEntries('images.create', 'corrupt')).toBe(1);
    await expect(getVm('blocked')).rejects.toThrow();
  });

  it('gives the only default pool and HA to new VMs, and leaves existing VMs unchanged', EXTENDED, async () => {
    const getPath = (name: string) => join(replica.poolsDir, name);
    const getSpec = (name: string, spec = {}) => ({ path: getPath(name), nodes: ['r0'], shared: true, ...spec });
    const pool = (name: string, spec = {}) => toDocument('StoragePool', name, getSpec(name, spec));
    const listDefaults = async () =>
      ((await replica.call('query', 'pools.list', {})) as { items: Pool[] }).items.flatMap(({ metadata, spec }) =>
        spec.default ? metadata.name : [],
      );
    const getStorage = async (name: string) => {
      const { ha, disks } = (await getVm(name)).spec;
      return { ha, pool: disks[0]?.pool };
    };
    for (const name of ['a', 'b', 'c', 'd']) await mkdir(getPath(name));
    await admin.apply([vm('old')]);

    const mixed = vm('mixed', { disks: [{}, { slot: 2, pool: 'local' }] });
    const vms = [vm('old'), vm('new'), vm('plain', { ha: false }), mixed];
    const documents = [...vms, pool('a', { default: true }), pool('b', { default: false })];
    expect(await admin.apply(documents)).not.toContainEqual(expect.stringContaining('VM old'));
    expect(await Promise.all(['old', 'new', 'plain', 'mixed'].map(getStorage))).toEqual([
      { pool: 'local', ha: false },
      { pool: 'a', ha: true },
      { pool: 'a', ha: false },
      { pool: 'a', ha: false },
    ]);
    expect(await admin.apply(documents)).toEqual([]);

    expect(await admin.listProblems([pool('a', { default: true }), pool('b', { default: true })])).toEqual([
      '0 spec.default INVALID_INPUT',
      '1 spec.default INVALID_INPUT',
    ]);
    expect(await admin.apply([...vms, pool('a'), pool('b', { default: true })])).toEqual(['update StoragePool b']);
    expect(await listDefaults()).toEqual(['b']);
    await Promise.all(
      ['c', 'd'].map((name) => mutate('pools.create', toCreateInput(name, getSpec(name, { default: true })))),
    );
    expect(await listDefaults()).toEqual([expect.stringMatching(/^[cd]$/)]);
    await admin.apply([pool('c', { default: false }), pool('d', { default: false })]);
    expect(await listDefaults()).toEqual([]);
    expect(await admin.apply(vms)).toEqual([]);
    await admin.apply([...vms, ...['a', 'b', 'c', 'd'].map((name) => pool(name))], DELETE);
  });

  it('creates nothing twice if every round is interrupted after its first change', EXTENDED, async () => {
    const documents = [
      vm('once', { disks: [{}, { slot: 2 }], nics: [{ network: 'once' }] }),
      toDocument('Network', { name: 'once', labels: { a: 'b' } }),
    ];
    interruptsRounds = true;
    await expect(admin.runRound(documents, { set: 'once' })).rejects.toThrow('INTERNAL');
    await expect
      .poll(() => admin.runRound(documents, { set: 'once' }), { timeout: 30_000 })
      .toMatchObject({ state: 'done' });
    interruptsRounds = false;

    for (const action of ['networks.create', 'vms.create', 'vms.addDisk'])
      expect(await countAuditEntries(action, 'once'), action).toBe(1);
    expect(await replica.call('query', 'audit.list', { text: 'create the VM (from a manifest) once' })).toMatchObject({
      entries: [{ action: 'vms.create' }],
    });
    expect(await admin.export({ set: 'once' })).toMatchObject([{ metadata: { labels: { a: 'b' } } }, { kind: 'VM' }]);
  });
});
