/** Tests the provider with real OpenTofu against three replicas with TLS and two nodes. */

import { createHash, X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { copyFileSync, mkdirSync, readFileSync, rmSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import path from 'node:path';
import { gzipSync } from 'node:zlib';
import { RESOURCE_KINDS } from '@quorate/core/api/resource-kinds';
import type { ResourceKind } from '@quorate/core/api/resources';
import { MIB } from '@quorate/core/units';
import { afterAll, describe, expect, it } from 'vitest';
import { readApiToken } from '../harness/administrator';
import { createNodeHosts, createVmHelpers } from '../harness/node-host';
import { canRunOverlay } from '../harness/overlay-requirements';
import { repoRoot } from '../harness/paths';
import { describeExit } from '../harness/replica-process';
import { useCluster } from '../harness/test-cluster';
import { findNodeProcesses, hasQemu } from '../harness/vm-processes';
import { dieAt } from './failpoints';
import {
  GO_TIMEOUT_MS,
  hasOpenTofu,
  installProvider,
  openWorkspace,
  PROVIDER_DIR,
  runBuildScript,
} from './opentofu-commands';

const POLL = { timeout: 30_000, interval: 200 };
const NODES = ['n1', 'n2'];
/** A disk whose boot sector halts the CPU. */
const DISK = Buffer.alloc(MIB).fill('f4ebfd', 0, 3, 'hex').fill('55aa', 510, 512, 'hex');
const sha256 = createHash('sha256').update(DISK).digest('hex');
const EXAMPLE_VARIABLES = { TF_VAR_image: 'tiny', TF_VAR_memory_mib: '16' };
const reference = (expression: string): string => `\${${expression}}`;

describe.runIf(hasOpenTofu())('the source of the provider', { timeout: GO_TIMEOUT_MS }, () => {
  it('has a client that matches the OpenAPI document', async () => {
    await runBuildScript('node scripts/generate-provider.mjs --check');
  });

  it('is formatted, and passes go vet and go test', async () => {
    expect(await runBuildScript(`"$(go env GOROOT)/bin/gofmt" -l ${PROVIDER_DIR}`)).toBe('');
    await runBuildScript(`cd ${PROVIDER_DIR}; tofu fmt -check example; go vet ./...; go test -count=1 ./...`);
  });
});

describe.runIf(hasOpenTofu() && hasQemu() && canRunOverlay())('OpenTofu', { timeout: 300_000 }, () => {
  const config = { hasTls: true, workers: { http_allow_local: true } };
  const getCluster = useCluster('opentofu', { count: 3, founders: 3, block: 203, story: true, overlay: true, config });
  const hosts = createNodeHosts();
  let beforeDownload = async (): Promise<unknown> => null;
  const server = createServer((_request, response) => void beforeDownload().then(() => response.end(DISK)));
  afterAll(async () => {
    server.close();
    await hosts.close();
  });

  const replica = (index = 0) => getCluster().replica(index);
  const vms = () => createVmHelpers(replica());
  const caFile = () => path.join(replica().dataDir, 'ca/cluster-ca.crt');
  const imageUrl = () => `http://127.0.0.1:${(server.address() as AddressInfo).port}/disk.raw`;
  const countQemuProcesses = () => findNodeProcesses(getCluster().dir).filter(({ isVm }) => isVm).length;
  /** Lists the full names of all resources of the provider's five kinds, except the built-in resources. */
  const listNames = async () => {
    const { images, loadBalancers, networks, securityGroups, vms } = RESOURCE_KINDS;
    const list = async ({ router, listSchema }: ResourceKind) =>
      listSchema.parse(await replica().query(`${router}.list`, {})).items;
    const items = (await Promise.all([images, loadBalancers, networks, securityGroups, vms].map(list))).flat();
    return items.flatMap(({ metadata }) => (metadata.isBuiltIn ? [] : [metadata.fullName]));
  };
  // The provider tries replica 2 first, and the tests inspect the cluster through replica 0.
  const tofu = (name = 'main', env = {}) =>
    openWorkspace(path.join(getCluster().dir, name), {
      HOME: getCluster().dir,
      QUORATE_ENDPOINTS: [2, 1, 0].map((index) => replica(index).publicUrl).join(','),
      QUORATE_TOKEN: readApiToken(replica()),
      QUORATE_CA_FINGERPRINT: new X509Certificate(readFileSync(caFile())).fingerprint256,
      ...env,
    });

  const image = { name: 'os-1.0', url: '', sha256, user: 'admin', labels: { os: 'test' } };
  const network = { name: 'net', cidr: '10.93.7.0/24', deny: ['192.0.2.0/24'], description: 'The test network' };
  const bridge = { name: 'office', bridge: 'br0' };
  const rule = { protocol: 'tcp', ports: ['80'], peer: { type: 'cidr', cidr: '10.0.0.0/8' } };
  const group = { name: 'group', selector: 'app=web', inbound: [rule] };
  const nic = { network: reference('quorate_network.x.name') };
  const balancer = { name: 'lb', ...nic, selector: 'app=web', port: 80 };
  const system = { image: reference('quorate_image.x.name'), size_mib: 2 };
  const vm = {
    name: 'vm',
    memory_mib: 16,
    labels: { app: 'web', old: 'yes' },
    disks: { 0: system, 1: { size_mib: 1 } },
    nics: [{ network: 'default' }, nic],
  };
  const resource = {
    quorate_image: { x: image },
    quorate_network: { x: network, bridge },
    quorate_security_group: { x: group },
    quorate_load_balancer: { x: balancer },
    quorate_vm: { x: vm },
  };
  const addresses = Object.keys(resource).map((type) => `${type}.x`);
  const allActions = (action: string) => Object.fromEntries(addresses.map((address) => [address, action]));
  const imports = Object.entries(resource).map(([type, { x }]) => ({ to: `${type}.x`, id: x.name }));
  /** Changes the VM's configuration for this test and all later tests, and applies the whole configuration. */
  const apply = (changes = {}) => {
    Object.assign(vm, changes);
    tofu().configure({ resource });
    return tofu().apply();
  };
  const configureVmOnce = (changes: object) =>
    tofu().configure({ resource: { ...resource, quorate_vm: { x: { ...vm, ...changes } } } });

  it('creates every kind of resource, and then plans no changes', { timeout: GO_TIMEOUT_MS }, async () => {
    await installProvider(getCluster().dir);
    await getCluster().bootstrap();
    for (const node of NODES) await hosts.add(getCluster(), node);
    for (const node of NODES) await vms().waitForNodeState(node, 'ready');
    await once(server.listen(0, '127.0.0.1'), 'listening');
    image.url = imageUrl();
    tofu().configure({ resource });
    await tofu().run('init');
    await apply();
    expect(await listNames()).toEqual(['os-1.0', 'lb', 'net', 'office', 'group', 'vm']);
    expect(await vms().vm('vm')).toMatchObject({ spec: { memory: '16MiB' }, status: { state: 'running' } });
  });

  it('updates every kind in place, without restarting the VM', async () => {
    const before = await vms().vmStatus('vm');
    Object.assign(image, { labels: {}, public: true });
    Object.assign(network, { deny: [], allow: ['api'] });
    Object.assign(group, { outbound: [{ protocol: 'any', peer: { type: 'load-balancer', name: 'lb' } }] });
    Object.assign(balancer, { target_port: 8080, published: { port: 20_380 } });
    const { actions } = await apply({
      labels: { app: 'web' },
      disks: { 0: { ...system, size_mib: 4 }, 1: { size_mib: 1, iops: 500 }, 2: { size_mib: 3 } },
      nics: [{ network: 'default' }, { ...nic, forwards: [{ host_port: 20_322, guest_port: 22 }] }],
    });
    expect(actions).toEqual(allActions('update'));
    expect(await vms().vmStatus('vm')).toMatchObject({
      pid: before.pid,
      isRestartNeeded: false,
      disks: [{ sizeBytes: 4 * MIB }, { limits: { iops: 500 } }, { sizeBytes: 3 * MIB }],
    });
  });

  it('imports every kind without changes, and generates a valid configuration', async () => {
    rmSync(path.join(tofu().dir, 'terraform.tfstate'));
    await tofu().run('import quorate_network.bridge office');
    tofu().configure({ resource, import: imports });
    expect((await tofu().apply()).actions).toEqual(allActions('import'));
    const generated = tofu('generated', { QUORATE_CA_FINGERPRINT: '' });
    // OpenTofu does not write the image's URL, because the URL is sensitive.
    generated.configure({ provider: { quorate: { ca_file: caFile() } }, import: imports.slice(1) });
    await generated.run('init');
    expect(await generated.run('plan -generate-config-out=new.tf')).toContain('4 to import, 0 to add, 0 to change');
  });

  it('reverts outside changes, and creates a deleted resource again', async () => {
    await vms().task('stop', { name: 'vm', force: true });
    await vms().task('update', { name: 'vm', spec: { memory: '32MiB' } });
    await replica().mutate('images.setMetadata', { name: image.name, labels: { extra: 'yes' } });
    await replica().mutate('networks.update', { name: 'net', spec: { rules: { allow: [], deny: [] } } });
    const opened = { name: 'group', spec: { selector: 'app=web', inbound: null }, acceptConsequences: 'all' };
    await replica().mutate('securityGroups.update', opened);
    await replica().mutate('loadBalancers.delete', { name: 'lb' });
    expect((await apply()).actions).toEqual({ ...allActions('update'), 'quorate_load_balancer.x': 'create' });
    expect(await vms().vm('vm')).toMatchObject({ spec: { memory: '16MiB' }, status: { state: 'running' } });
  });

  it('changes the settings of a network that is in use, and moves a default route', async () => {
    const settings = { dns: ['192.0.2.53'], search_domains: ['corp.example'], mtu: 1_300 };
    Object.assign(network, settings);
    const { actions } = await apply({ nics: [{ network: 'default' }, { ...nic, default_route: true }] });
    expect(actions).toEqual({ 'quorate_network.x': 'update', 'quorate_vm.x': 'update' });
    const spec = { dns: settings.dns, searchDomains: settings.search_domains, mtu: 1_300 };
    expect(await replica().query('networks.get', { name: 'net' })).toMatchObject({ spec });
    expect((await vms().vm('vm')).status.nics.map(({ hasDefaultRoute }) => hasDefaultRoute)).toEqual([false, true]);
    Object.assign(network, { dns: undefined, mtu: 1_370 });
    await apply({ nics: [{ network: 'default' }, nic] });
    expect(await replica().query('networks.get', { name: 'net' })).toMatchObject({ spec: { dns: [] } });
    await vms().task('stop', { name: 'vm', force: true });
    await vms().task('start', { name: 'vm' });
  });

  it('warns about a pending restart, hides secrets, and restarts the VM only if that is allowed', async () => {
    const { pid } = await vms().vmStatus('vm');
    const changes = { memory_mib: 24, cloud_init: { password: 'secret-1', user_data: '#!/bin/sh\necho secret-2\n' } };
    configureVmOnce(changes);
    const plan = await tofu().run('plan');
    expect(plan).toContain('The VM needs a restart');
    expect(plan).not.toContain('secret-');
    await apply(changes);
    expect(await vms().vmStatus('vm')).toMatchObject({ pid, isRestartNeeded: true, cloudInit: { hasUserData: true } });
    await apply({ allow_restart: true, force_stop: true, shutdown_timeout: '1s' });
    expect(await vms().vmStatus('vm')).toMatchObject({ state: 'running', isRestartNeeded: false });
  });

  it('sets the clock, the identity of a disk, its exclusion from backups and the link state', async () => {
    const { disks, nics } = vm;
    const disk = { bus: 'scsi', sector_format: '4kn', wwn: '5000000000000001', backup: false };
    await apply({ clock: 'local', disks: { ...disks, 2: disk }, nics: [{ ...nics[0], link_down: true }, nic] });
    expect(await vms().vm('vm')).toMatchObject({
      spec: { clock: 'local' },
      status: {
        disks: [{}, {}, { sectorFormat: '4kn', wwn: disk.wwn, backup: false }],
        nics: [{ linkDown: true }, {}],
      },
    });
    await apply({ disks: { ...disks, 2: { backup: true } }, nics: [{ ...nics[0], link_down: false }, nic] });
    const status = await vms().vmStatus('vm');
    expect([status.disks[2]?.backup, status.nics[0]?.linkDown]).toEqual([undefined, undefined]);
  });

  it('accepts compressed and Talos user data, and rejects a mistake in the plan', async () => {
    const base64 = gzipSync('#cloud-config\nhostname: secret-3\n').toString('base64');
    await apply({ cloud_init: { user_data_base64: base64 } });
    await apply({ cloud_init: { user_data: 'version: v1alpha1\n' } });
    configureVmOnce({ cloud_init: { user_data: base64 } });
    expect(await tofu().fail('plan')).toContain('looks like Base64');
  });

  it('keeps a removed disk, and the addresses of a NIC whose position changes', async () => {
    const before = await vms().vmStatus('vm');
    const { disks } = vm;
    const { output } = await apply({ power_state: 'stopped', disks: { ...disks, 1: undefined }, nics: [nic] });
    expect(output).toContain('A disk will be detached');
    expect(await vms().vmStatus('vm')).toMatchObject({
      state: 'stopped',
      unusedDisks: [{ volume: before.disks[1]?.volume }],
      nics: [{ mac: before.nics[1]?.mac, address: before.nics[1]?.address }],
    });
    await apply({ power_state: 'running', disks });
    expect((await vms().vmStatus('vm')).disks).toEqual(before.disks);
  });

  it('migrates the VM to another node, and to a shared pool with HA', async () => {
    const before = await vms().vm('vm');
    const node = NODES.find((name) => name !== before.status.node);
    expect((await apply({ node })).output).toContain('The VM may be restarted');
    expect(await vms().vmStatus('vm')).toMatchObject({ node, state: 'running' });
    const dir = path.join(getCluster().dir, 'shared');
    mkdirSync(dir);
    await vms().createSharedPool('shared', { path: dir, nodes: NODES });
    const disk = { pool: 'shared' };
    await apply({ ha: true, node: undefined, disks: { 0: { ...system, size_mib: 4, ...disk }, 1: disk, 2: disk } });
    expect(await vms().vm('vm')).toMatchObject({
      metadata: { id: before.metadata.id },
      spec: { ha: true },
      status: { disks: [disk, disk, disk] },
    });
  });

  it('rejects or announces changes that destroy data', async () => {
    configureVmOnce({ disks: { 0: { size_mib: 1 } } });
    expect(await tofu().fail('plan')).toContain('disk 0 cannot shrink');
    configureVmOnce({ disks: { 0: { image: 'tiny' } } });
    expect(await tofu().fail('plan')).toContain('would replace the VM');
    tofu().configure({ resource: { ...resource, quorate_vm: { renamed: vm } } });
    expect(await tofu().fail('plan')).toContain('the VM already exists');
    configureVmOnce({});
    await tofu().run('taint quorate_vm.x');
    expect(await tofu().fail('plan')).toContain('the VM already exists');
    await tofu().run('untaint quorate_vm.x');
    configureVmOnce({ allow_replace: true, disks: { 0: { image: 'tiny' } } });
    expect(await tofu().run('plan')).toMatch(/must be replaced.*The VM's data will be deleted/s);
    configureVmOnce({ allow_replace: true, disks: { 0: { image: 'debian/13' } } });
    expect(await tofu().run('plan')).toContain('must be replaced');
    configureVmOnce({ allow_replace: true, disks: { 0: { image: 'debain/13' } } });
    expect(await tofu().fail('plan')).toContain('image debain/13 is not in any catalog');
    await apply({ deletion_protection: true, needs_ha: false });
    expect(await replica().query('vms.get', { name: 'vm' })).toMatchObject({ spec: { needsHa: false } });
    expect(await tofu().fail('destroy')).toContain('would delete a protected VM');
    expect(await listNames()).toHaveLength(6);
    await apply({ deletion_protection: false });
  });

  it('takes a VM out of its last security group only with consent', async () => {
    configureVmOnce({ labels: { app: 'other' } });
    expect(await tofu().fail('apply')).toMatch(/CONSEQUENCES_NOT_ACCEPTED: .*group.*QUORATE_ACCEPT_CONSEQUENCES=true/);
    expect((await vms().vm('vm')).metadata.labels).toEqual({ app: 'web' });
    const accepting = tofu('main', { QUORATE_ACCEPT_CONSEQUENCES: 'true' });
    await accepting.apply();
    await apply();
    await accepting.run('destroy -target=quorate_security_group.x');
    await apply();
  });

  it('reports error codes with hints, and rejects another CA', async () => {
    configureVmOnce({ nics: [{ network: 'missing' }] });
    expect(await tofu().fail('apply')).toMatch(/NOT_FOUND: .*missing.*quorate network list/);
    expect(await tofu('main', { QUORATE_CA_FINGERPRINT: sha256 }).fail('plan')).toContain('unknown authority');
  });

  it('destroys everything', async () => {
    tofu().configure({ resource });
    await tofu().run('destroy');
    expect(await listNames()).toEqual([]);
    expect(countQemuProcesses()).toBe(0);
  });

  it('does not record a resource whose creation was undone', async () => {
    tofu().configure({ resource: { quorate_image: { x: { ...image, sha256: '0'.repeat(64) } } } });
    expect(await tofu().fail('apply')).toContain('checksum mismatch');
    expect(await tofu().run('state list')).toBe('');
  });

  it('creates each kind once if the replica is killed between the change and its response', async () => {
    tofu().configure({ resource });
    await replica(2).stop();
    for (const address of addresses) {
      replica(2).start(dieAt('mutation:ran'));
      await replica(2).waitReady();
      expect(await tofu().run(`apply -target=${address}`)).toContain('1 added, 0 changed, 0 destroyed');
      expect(describeExit(replica(2).exit()), address).toBe('SIGKILL');
    }
    expect((await apply()).actions).toEqual({ 'quorate_network.bridge': 'create' });
    expect(await listNames()).toHaveLength(6);
    expect(countQemuProcesses()).toBe(1);
    await tofu().run('destroy');
  });

  it('taints a resource after a timeout, and keeps waiting for a job if the replica is killed', async () => {
    replica(2).start();
    await replica(2).waitReady();
    beforeDownload = () => once(server, 'released');
    tofu().configure({ resource: { quorate_image: { x: { ...image, timeouts: { create: '5s' } } } } });
    expect(await tofu().fail('apply')).toContain('did not finish within 5s');
    beforeDownload = async () => null;
    server.emit('released');
    await expect
      .poll(() => replica().query('images.get', { name: image.name }), POLL)
      .toMatchObject({ status: { phase: 'ready' } });
    const victim = replica(2);
    beforeDownload = async () => victim.isRunning() && victim.killAll();
    tofu().configure({ resource: { quorate_image: { x: image } } });
    expect((await tofu().apply()).actions).toEqual({ 'quorate_image.x': 'replace' });
    expect(victim.isRunning()).toBe(false);
    await tofu().run('destroy');
  });

  it('accepts values that are unknown until the apply, and moves a VM to a replaced network', async () => {
    const disks = { 0: reference('terraform_data.x.output.disk') };
    const labels = { network: reference('quorate_network.x.id') };
    for (const name of ['first', 'second']) {
      tofu().configure({
        resource: {
          terraform_data: { x: { input: { disk: { image: 'tiny' } } } },
          quorate_network: { x: { name, lifecycle: { create_before_destroy: true } } },
          quorate_vm: { x: { name: 'vm', memory_mib: 16, disks, labels, nics: [labels] } },
        },
      });
      expect((await tofu().apply()).actions['quorate_vm.x']).toBe(name === 'first' ? 'create' : 'update');
      expect(await listNames()).toEqual([name, 'vm']);
    }
    await tofu().run('destroy');
  });

  it("applies the example with a developer's token, but only in the developer's project", async () => {
    await replica().mutate('projects.create', { metadata: { name: 'shop' } });
    const request = { name: 'tofu', role: 'member', projectRoles: { shop: 'developer' } };
    const { plaintext } = (await replica().mutate('access.tokens.create', request)) as { plaintext: string };
    const env = { ...EXAMPLE_VARIABLES, QUORATE_TOKEN: plaintext };
    const example = tofu('example', { ...env, QUORATE_PROJECT: 'shop' });
    copyFileSync(path.join(repoRoot(), PROVIDER_DIR, 'example/main.tf'), path.join(example.dir, 'main.tf'));
    await example.run('init');
    expect(await tofu('example', env).fail('apply')).toContain('FORBIDDEN');
    await example.apply();
    expect(await listNames()).toEqual(['web', 'app', 'db', 'db', 'web1', 'web2'].map((name) => `${name}.shop`));
    expect(await example.run('output -raw database_address')).toBe((await vms().vmStatus('db.shop')).nics[0]?.address);

    await vms().task('delete', { name: 'web1.shop', confirm: 'web1.shop' });
    await vms().task('update', { name: 'db.shop', addNic: { network: 'default' } });
    expect((await example.apply()).actions).toEqual({ 'quorate_vm.web[0]': 'create', 'quorate_vm.db': 'update' });
    // Existing resources stay in their project if the provider has another project.
    await tofu('example', env).run('plan -detailed-exitcode');
    expect(await tofu('example', env).fail('plan -var image=debian/13')).toContain(
      'would be created in project default',
    );
    await example.run('destroy');
    expect(await listNames()).toEqual([]);
  });

  it('saves a VM as an image of its project, and imports resources by their full names', async () => {
    const small = { project: 'shop', memory_mib: 16, nics: [], power_state: 'stopped' };
    const resources = {
      quorate_image: { x: { name: 'os-2.0', project: 'shop', vm: reference('quorate_vm.source.name') } },
      quorate_vm: {
        source: { ...small, name: 'source', disks: { 0: { image: 'tiny' } } },
        copy: { ...small, name: 'copy', disks: { 0: system } },
      },
    };
    tofu().configure({ resource: resources });
    await tofu().apply();
    await tofu().run('state rm quorate_image.x quorate_vm.copy');
    await tofu().run('import quorate_image.x os-2.0@shop');
    await tofu().run('import quorate_vm.copy copy.shop');
    expect((await tofu().apply()).actions).toEqual({});
    Object.assign(resources.quorate_image.x, { user: 'admin' });
    tofu().configure({ resource: resources });
    expect(await tofu().fail('plan')).toContain('would delete the disk that was saved from a VM');
    for (const changed of [resources.quorate_image.x, resources.quorate_vm.copy])
      Object.assign(changed, { allow_replace: true });
    tofu().configure({ resource: resources });
    expect(await tofu().run('plan')).toContain("The image's data will be deleted");
    await tofu().run('destroy');
    expect(await listNames()).toEqual([]);
  });
});
