// Tests the API for VM networks on an in-process replica without nodes.

import { loadBalancerKind } from '@quorate/core/api/load-balancers';
import { networkKind } from '@quorate/core/api/networks';
import { securityGroupKind } from '@quorate/core/api/security-groups';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { keysForResource } from '../platform/store/keys';
import { toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica, runEtcdctl } from './testing/local-replica';

let replica: LocalReplica;
beforeAll(async () => {
  replica = await createLocalReplica('127.0.171.1', 'n0');
  await replica.serve();
});
afterAll(() => replica?.remove());

const create = async (name: string, spec: object = {}) =>
  networkKind.savedSchema.parse(await replica.call('mutation', 'networks.create', toCreateInput(name, spec)));
const remove = (name: string) => replica.call('mutation', 'networks.delete', { name });
const list = async () => networkKind.listSchema.parse(await replica.call('query', 'networks.list')).items;

describe('networks', () => {
  it('get distinct address ranges when they are created concurrently', async () => {
    await Promise.all(['a', 'b', 'c'].map((name) => create(name)));
    expect((await list()).map(({ spec }) => spec.cidr).sort()).toEqual([
      '10.92.0.0/16',
      '10.93.0.0/24',
      '10.93.1.0/24',
      '10.93.2.0/24',
    ]);
    await Promise.all(['a', 'b', 'c'].map(remove));
  });

  it('may overlap with another overlay network', async () => {
    const plan = (cidr: string) => replica.call('query', 'networks.planCreate', toCreateInput('copy', { cidr }));
    const warnings = [{ code: 'SUBNET_OVERLAP', message: expect.stringContaining('10.92.0.0/16 of network default') }];
    expect(await plan('10.92.5.0/24')).toEqual({ warnings });
    expect(await plan('10.91.5.0/24')).toEqual({ warnings: [] });
    expect(await create('copy', { type: 'overlay', cidr: '10.92.0.0/16' })).toMatchObject({ warnings });
    expect(await replica.call('query', 'networks.topology', { name: 'copy' })).toMatchObject({
      network: { spec: { type: 'overlay' }, status: { domain: 'copy.internal' } },
      nodes: [],
    });
    expect(new Set((await list()).map(({ status }) => status.ipv6Cidr)).size).toBe(2);
    await remove('copy');
  });

  it('have conditions that are not older than the cluster', async () => {
    const years = (await list()).flatMap(({ status }) => status.conditions.map(({ since }) => since.slice(0, 4)));
    expect(years).toHaveLength(2);
    expect(years).not.toContain('1970');
  });

  it('cannot have the name of the default network', () => expect(create('default')).rejects.toThrow('already exists'));

  it.each([
    [
      { type: 'bridge', bridge: 'br0', cidr: '10.92.4.0/24', range: { first: '10.92.4.5', last: '10.92.4.9' } },
      'overlaps',
    ],
    [{ mtu: 1_500 }, 'between 1280 and 1370'],
    [{ cidr: '198.18.0.0/24' }, 'reserved'],
    [{ cidr: '127.0.0.0/24' }, 'is a public or reserved'],
    [{ cidr: '10.1.1.7/24' }, 'use 10.1.1.0/24'],
    [{ cidr: '10.1.1.0/31' }, 'between'],
    [{ type: 'bridge' }, 'requires the name of a bridge'],
    [{ type: 'bridge', bridge: 'br0', cidr: '192.168.7.0/24' }, 'specify the range of addresses'],
    [
      { type: 'bridge', bridge: 'br0', cidr: '192.168.7.0/24', range: { first: '192.168.7.9', last: '192.168.8.9' } },
      'not a valid host address',
    ],
  ])('are not created from invalid input: %j', async (spec, expectedMessage) => {
    await expect(create('bad', spec)).rejects.toThrow(expectedMessage);
    expect(await list()).toHaveLength(1);
  });

  it('have rules that are validated, audited and deleted with the network', async () => {
    const setRules = (name: string, rules: object) =>
      replica.call('mutation', 'networks.update', { name, spec: { rules: { allow: [], deny: [], ...rules } } });
    const rules = { allow: ['api', '192.0.2.5:8000-8099'], deny: ['192.0.2.0/24'] };
    await Promise.all([create('ci'), create('lan', { type: 'bridge', bridge: 'br0' })]);
    expect(await setRules('ci', rules)).toMatchObject({ spec: { rules } });
    for (const destination of [
      'api',
      'example.com',
      '192.0.2.5/24',
      '192.0.2.0/33',
      '192.0.2.5:0',
      '192.0.2.5:9-8',
      '192.0.2.5:65536',
      '192.0.02.5',
      '::1',
    ])
      await expect(setRules('ci', { deny: [destination] })).rejects.toThrow('a destination must be');
    await expect(setRules('lan', rules)).rejects.toThrow('apply only to overlay networks');
    await expect(setRules('missing', rules)).rejects.toThrow('network missing does not exist');
    expect((await list()).map(({ spec }) => spec.rules)).toEqual([undefined, rules, undefined]);
    expect(JSON.stringify(await replica.call('query', 'audit.list', {}))).toContain('192.0.2.5:8000-8099');
    await Promise.all(['ci', 'lan'].map(remove));
    expect((await create('ci')).spec.rules).toBeUndefined();
    await remove('ci');
  });

  it('have settings that change in place, and keep what a request omits', async () => {
    const update = (name: string, spec: object) => replica.call('mutation', 'networks.update', { name, spec });
    const settings = { dns: ['192.0.2.53'], searchDomains: ['corp.example'], mtu: 1_300 };
    const rules = { allow: ['api'], deny: [] };
    await update('default', { rules });
    await update('default', settings);
    expect(await list()).toMatchObject([{ spec: { ...settings, rules }, status: { dns: settings.dns, mtu: 1_300 } }]);
    await expect(update('default', { mtu: 1_500 })).rejects.toThrow('must be between 1280 and 1370');
    await expect(update('default', { gateway: '10.92.0.9' })).rejects.toThrow('apply only to bridge networks');
    await update('default', { dns: [], searchDomains: [], mtu: null, rules: { allow: [], deny: [] } });
    expect((await list())[0]?.spec).toEqual({ type: 'overlay', cidr: '10.92.0.0/16', dns: [] });

    const range = { first: '192.168.7.100', last: '192.168.7.199' };
    await create('lan', { type: 'bridge', bridge: 'br0', cidr: '192.168.7.0/24', range });
    const changes = { ...settings, gateway: '192.168.7.1', range: { ...range, last: '192.168.7.250' } };
    expect(await update('lan', changes)).toMatchObject({ spec: changes });
    await expect(update('lan', { range: null })).rejects.toThrow('specify the range');
    await expect(update('lan', { gateway: '192.168.8.1' })).rejects.toThrow('not a valid host address');
    await remove('lan');
  });

  it('list their VMs, and cannot be deleted while a VM uses them', async () => {
    await create('office', { type: 'bridge', bridge: 'br0' });
    const network = { name: 'office', project: 'default', type: 'bridge', bridge: 'br0', cidr: null, gateway: null };
    const nic = { mac: '52:54:00:00:00:01', address: null, forwards: [] };
    const hardware = { cpus: 1, memoryBytes: 2 ** 24, disks: [], iso: null, seed: null, nics: [{ network, ...nic }] };
    const spec = {
      id: crypto.randomUUID(),
      name: 'db',
      project: 'default',
      ...hardware,
      ha: false,
      startOrder: 1,
      snapshots: [],
      createdAt: '',
      createdBy: '',
    };
    const key = keysForResource('vms').getKey('db');
    await runEtcdctl(replica, 'put', key, JSON.stringify({ v: 1, spec, node: 'n7', desired: 'stopped', task: null }));
    expect(await replica.call('query', 'networks.get', { name: 'office' })).toMatchObject({
      status: { vms: [{ name: 'db', node: 'n7', ...nic }] },
    });
    const check = (name: string) => replica.call('query', 'networks.checkDelete', { name });
    await expect(check('office')).rejects.toThrow('is in use by these VMs: db');
    await expect(remove('office')).rejects.toThrow('is in use by these VMs: db');
    await runEtcdctl(replica, 'del', key);
    await expect(check('default')).rejects.toThrow('is built in');
    await check('office');
    await remove('office');
    await expect(remove('office')).rejects.toThrow('network office does not exist');
    await expect(remove('default')).rejects.toThrow('is built in');
  });
});

describe('load balancers', () => {
  const save = async (verb: string, { name, resourceVersion, ...fields }: Record<string, unknown>) => {
    const spec = { network: 'shop', port: 80, selector: 'app=web', ...fields };
    const input = verb === 'create' ? { metadata: { name }, spec } : { name, metadata: { resourceVersion }, spec };
    return loadBalancerKind.savedSchema.parse(await replica.call('mutation', `loadBalancers.${verb}`, input));
  };
  beforeAll(async () => {
    await create('shop', { cidr: '10.77.0.0/24' });
    await create('physical', { type: 'bridge', bridge: 'br0' });
    await save('create', { name: 'first', published: { port: 30_080 } });
  });

  it('get distinct addresses and ports when they are created concurrently', async () => {
    const created = await Promise.all(['a', 'b', 'c'].map((name) => save('create', { name })));
    expect(created.map(({ status }) => status.address).sort()).toEqual(['10.77.0.4', '10.77.0.5', '10.77.0.6']);
    const updates = await Promise.allSettled(
      created.map(({ metadata: { name } }) => save('update', { name, published: { port: 30_081 } })),
    );
    expect(updates.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected', 'rejected']);
  });

  it.each([
    [{ name: 'first' }, 'already exists'],
    [{ address: '10.77.0.3' }, 'already assigned to load balancer first'],
    [{ address: '10.77.0.2' }, 'not a valid'],
    [{ published: { port: 30_080 } }, 'already used by load balancer first'],
    [{ published: { port: 61_050 } }, 'already used by Quorate'],
    [{ network: 'physical' }, 'requires an overlay network'],
    [{ selector: ' ' }, 'must not be empty'],
    [{ healthCheck: { httpPath: '/\n  bind :22' } }, 'must be a URL path'],
  ])('are not created from invalid input: %j', async (input, expectedMessage) => {
    await expect(save('create', { name: 'bad', ...input })).rejects.toThrow(expectedMessage);
    await expect(replica.call('query', 'loadBalancers.get', { name: 'bad' })).rejects.toThrow('does not exist');
  });

  it('keep their address and labels in an update, and reject an outdated update', async () => {
    const { metadata, status } = await save('create', { name: 'edited' });
    const { name, resourceVersion } = metadata;
    await replica.call('mutation', 'loadBalancers.setMetadata', { name, labels: { env: 'prod' } });
    await expect(save('update', { name, resourceVersion })).rejects.toThrow('was changed by another request');
    expect(await save('update', { name, port: 81 })).toMatchObject({
      metadata: { labels: { env: 'prod' } },
      spec: { port: 81 },
      status: { address: status.address },
    });
  });

  it('prevent the deletion of their network', async () => {
    await create('used');
    await save('create', { name: 'user', network: 'used' });
    await expect(remove('used')).rejects.toThrow('in use by these load balancers: user');
    await replica.call('mutation', 'loadBalancers.delete', { name: 'user' });
    await remove('used');
  });
});

describe('security groups', () => {
  const call = (method: string, input: object) => replica.call('mutation', `securityGroups.${method}`, input);

  it('are stored without loss, protected against concurrent edits, and audited', async () => {
    const rule = { protocol: 'tcp', ports: ['5432-5439'], peer: { type: 'network' }, description: 'PostgreSQL' };
    const labels = { team: 'a' };
    const group = toCreateInput({ name: 'db', labels }, { selector: 'app=db', inbound: [rule], outbound: null });
    const created = securityGroupKind.savedSchema.parse(await call('create', group));
    expect(created).toMatchObject(group);
    const metadata = { resourceVersion: created.metadata.resourceVersion };
    await expect(call('create', group)).rejects.toThrow('already exists');
    const edits = await Promise.allSettled(
      ['a=1', 'a=2'].map((selector) => call('update', { name: 'db', metadata, spec: { selector } })),
    );
    expect(edits.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    expect(await replica.call('query', 'securityGroups.get', { name: 'db' })).toMatchObject({
      metadata: { labels, generation: 2 },
      spec: { inbound: [] },
    });
    expect(JSON.stringify(await replica.call('query', 'audit.list', {}))).toContain('5432-5439');
    await call('delete', { name: 'db' });
    await expect(call('update', { name: 'db', spec: group.spec })).rejects.toThrow('does not exist');
  });
});
