// @module-tag extended
// Tests that references, selectors and backup repositories stay within a project, even for an administrator. The
// replica is also a node, and all VMs are stopped.

import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { imageKind } from '@quorate/core/api/images';
import { networkKind } from '@quorate/core/api/networks';
import { BackupRepositoryPasswordSchema, ListBackupRepositoriesOutputSchema } from '@quorate/core/api/vm-backups';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { tinyGuestImage } from '@quorate/qemu/tiny-guest';
import { installedRestic } from '@quorate/restic/testing/installed';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import * as z from 'zod';
import { createApiHelpers, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const ADDRESS = '127.0.201.201';
const VM = { image: 'tiny', memory: '16MiB', powerState: 'stopped' };
let replica: LocalReplica;
const { query, getVm, mutate, expectChangeApplied, expectJobSucceeds, waitForReadyNodes } = createApiHelpers(
  () => replica,
);

const getNetwork = (name: string) => query(networkKind.resourceSchema, 'networks.get', { name });
const createNetwork = async (metadata: string | object, spec: object = {}) =>
  networkKind.savedSchema.parse(await mutate('networks.create', toCreateInput(metadata, spec)));
const setRules = (name: string, rules: object) => mutate('networks.update', { name, spec: { rules } });
const createVm = (metadata: string | object, spec: object = {}) =>
  expectJobSucceeds('vms.create', toCreateInput(metadata, { ...VM, ...spec }));

describe.runIf(installedQemu && installedRestic)('resources in projects', { timeout: 90_000 }, () => {
  beforeAll(async () => {
    replica = await createLocalReplica(ADDRESS, 'n1');
    await replica.serve({ node: { enabled: true, accel: 'tcg' }, workers: { http_allow_local: true } });
    await waitForReadyNodes(1);
    for (const name of ['shop', 'blog']) await mutate('projects.create', toCreateInput(name, { pools: ['*'] }));
    for (const name of ['web', 'web.shop', 'web.blog']) await createVm({ name, labels: { app: 'web' } });
    await expectJobSucceeds('images.create', toCreateInput('v1.shop', { vm: 'web' }));
    await expectJobSucceeds('images.create', toCreateInput('base@blog', { vm: 'web.blog' }));
  }, 120_000);
  afterAll(() => replica?.remove());

  it.each([
    ['vms.create', toCreateInput('new.shop', { ...VM, image: 'base@blog' })],
    ['vms.create', toCreateInput('new', { ...VM, image: 'base@blog' })],
    ['vms.create', toCreateInput('new.shop', { ...VM, image: 'v1.shop@default' })],
    ['vms.create', toCreateInput('new.shop', { ...VM, disks: [{}, { image: 'base@blog' }] })],
    ['vms.create', toCreateInput('new.shop', { ...VM, nics: [{ network: 'default.default' }] })],
    ['vms.update', { name: 'web.shop', addNic: { network: 'default.blog' } }],
    ['vms.update', { name: 'web.shop', spec: { secondIso: 'base@blog' } }],
    ['vms.update', { name: 'web.shop', spec: { spread: ['web.blog'] } }],
    ['vms.start', { name: 'web.shop', bootIso: 'base@blog' }],
    ['vms.clone', { name: 'web.blog', as: 'new.shop' }],
    ['images.create', toCreateInput('new@shop', { vm: 'web.blog' })],
    ['images.create', toCreateInput({ name: 'new', project: 'shop' }, { vm: 'web.blog' })],
    ['vms.create', toCreateInput({ name: 'new.blog', project: 'shop' }, VM)],
    ['loadBalancers.create', toCreateInput('new.shop', { network: 'default.blog', selector: 'app', port: 80 })],
  ])('reject a reference to another project: %s %j', (procedure, input) =>
    expect(mutate(procedure, input)).rejects.toThrow(/is not in project|cannot span two projects/),
  );

  it('resolve local names in the project of the VM', async () => {
    await createVm({ name: 'db', project: 'blog' }, { image: 'base', spread: ['web'] });
    expect((await getVm('db.blog')).spec).toMatchObject({ disks: [{ image: 'base@blog' }], spread: ['web.blog'] });
    for (const name of ['backend', 'backend.blog']) expect((await createNetwork(name)).spec.cidr).toBe('10.93.0.0/24');
    await expectChangeApplied('vms.update', { name: 'db.blog', addNic: { network: 'backend' } });
    expect((await getVm('db.blog')).spec.nics).toMatchObject([
      { network: 'default.blog' },
      { network: 'backend.blog' },
    ]);
  });

  it('fail a health check while they exceed the quota, but not while they use all of it', async () => {
    const setQuota = (vms: number | null) =>
      mutate('projects.update', { name: 'shop', spec: { pools: ['*'], quota: { vms } } });
    const readStatus = async () => JSON.stringify(await replica.call('query', 'cluster.status', undefined));
    await setQuota(0);
    await expect.poll(readStatus, { timeout: 40_000 }).toContain('shop (VM count: 1 of 0)');
    await setQuota(1);
    await expect.poll(readStatus, { timeout: 40_000 }).not.toContain('PROJECT_OVER_QUOTA');
    await setQuota(null);
  });

  it('cannot have the name of a bridge network', async () => {
    const bridge = { type: 'bridge', bridge: 'br0' };
    await createNetwork('lan', bridge);
    await expect(createNetwork('lan.shop')).rejects.toThrow('network lan already exists');
    await expect(createNetwork({ name: 'dmz', project: 'shop' }, bridge)).rejects.toThrow('belongs to the cluster');
    await expect(createNetwork('dmz.shop', bridge)).rejects.toThrow('belongs to the cluster');
  });

  it('lose their default network and its rules with the project', async () => {
    await mutate('projects.create', toCreateInput('demo'));
    await setRules('default.demo', { allow: ['api'], deny: [] });
    const { items } = await query(networkKind.listSchema, 'networks.list');
    expect(items.filter(({ metadata }) => metadata.project === 'demo')).toHaveLength(1);
    await expect(mutate('networks.delete', { name: 'default.demo' })).rejects.toThrow('built in');
    await mutate('projects.delete', { name: 'demo' });
    await expect(getNetwork('default.demo')).rejects.toThrow('does not exist');
    await mutate('projects.create', toCreateInput('demo'));
    expect((await getNetwork('default.demo')).spec.rules).toBeUndefined();
  });

  it('start a new network with the deny rules of their default network', async () => {
    const deny = ['192.168.0.0/16'];
    await setRules('default.shop', { allow: ['api'], deny });
    expect((await createNetwork('extra.shop')).spec.rules).toEqual({ allow: [], deny });
    expect((await createNetwork('extra.blog')).spec.rules).toBeUndefined();
  });

  it('share the download of a catalog image', async () => {
    const sums = `${createHash('sha256').update(tinyGuestImage()).digest('hex')}  base.img\n`;
    const mirror = createServer(({ url }, response) => response.end(url === '/SUMS' ? sums : tinyGuestImage()));
    onTestFinished(() => void mirror.close());
    await once(mirror.listen(8_000, ADDRESS), 'listening');
    const sources = { x86_64: { files: ['base.img'], checksums: 'SUMS' } };
    const images = [{ version: '1', title: 'Base', sources }];
    await mutate('imageCatalogs.set', { name: 'corp', url: `http://${ADDRESS}:8000/`, images });
    for (const name of ['app.shop', 'app.blog']) await createVm(name, { image: 'corp/1' });
    const builds = (await query(imageKind.listSchema, 'images.list')).items.filter(
      ({ spec }) => spec.url !== undefined,
    );
    expect(builds).toMatchObject([{ status: { isPublic: true, vms: ['app.blog', 'app.shop'] } }]);
  });

  it('have a separate password for each of their repositories', async () => {
    const pools = ['p1', 'p2', 'p3'];
    for (const name of pools) {
      const path = mkdtempSync(join(tmpdir(), 'quorate-pool-'));
      onTestFinished(() => rmSync(path, { recursive: true }));
      await mutate('pools.create', toCreateInput(name, { path, nodes: ['n1'] }));
    }
    const createPolicy = async (pool: string, project: string) => {
      const spec = { selector: 'app=web', schedule: { cron: '0 0 1 1 *' }, destination: { node: 'n1', pool } };
      const policy = await mutate('vmBackupPolicies.create', toCreateInput({ name: pool, project }, spec));
      expect(policy).toMatchObject({ status: { vms: [`web.${project}`] } });
    };
    await Promise.all([...pools.map((pool) => createPolicy(pool, 'shop')), createPolicy('p1', 'blog')]);
    const { repositories } = await query(ListBackupRepositoriesOutputSchema, 'vmBackupRepositories.list');
    const projectsByPassword = new Map<string, string>();
    for (const { id, project } of repositories) {
      const exported = await mutate('vmBackupRepositories.exportPassword', { id });
      projectsByPassword.set(BackupRepositoryPasswordSchema.parse(exported).password, project);
    }
    expect(repositories).toHaveLength(4);
    expect([...projectsByPassword.values()].sort()).toEqual(['blog', 'shop', 'shop', 'shop']);
  });

  it('can be copied to another project through a backup', async () => {
    const result = await expectJobSucceeds('vmBackups.create', { vm: 'web.blog', node: 'n1', verify: false });
    await expectJobSucceeds('vmBackups.restore', {
      copyFirst: true,
      id: z.object({ id: z.string() }).parse(result).id,
      as: 'copy.shop',
    });
    expect((await getVm('copy.shop')).spec.nics).toMatchObject([{ network: 'default.shop' }]);
  });
});
