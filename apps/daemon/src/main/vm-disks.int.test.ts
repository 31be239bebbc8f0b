// Tests VMs with several disks through the API, with real QEMU on two nodes. The tests run in order and share the VM
// "web". Its guest never releases a disk, so a removal stays pending until the VM is reset.
// @module-tag extended

import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { setMaxListeners } from 'node:events';
import { existsSync, mkdirSync, readdirSync, readlinkSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { getAgentDir } from '@quorate/agent/agent-dir';
import { createNodeMembership, joinAsNode } from '@quorate/agent/node-membership';
import { startAgent } from '@quorate/agent/run-agent';
import { killQemusUnder } from '@quorate/agent/testing/test-node';
import { CreateJoinTokenOutputSchema } from '@quorate/core/api/join-tokens';
import { nodeKind } from '@quorate/core/api/nodes';
import { poolKind } from '@quorate/core/api/pools';
import { ConfigSchema } from '@quorate/core/config/schema';
import { describeDiskState, listVmDisks } from '@quorate/core/descriptions/vm-disks';
import { parseInvitation } from '@quorate/core/join/invitation';
import { MIB } from '@quorate/core/units';
import { testPath } from '@quorate/etcd/testing/etcd-binary';
import { systemClock } from '@quorate/kit/clock';
import { createCloser } from '@quorate/kit/closer';
import { silentLogger } from '@quorate/kit/logger';
import { chooseDiskIo, readMount } from '@quorate/qemu/disk-access';
import { openQmp } from '@quorate/qemu/qmp';
import { connectSocket } from '@quorate/qemu/sockets';
import { installedDiskIo } from '@quorate/qemu/testing/disk-io';
import { installedQemu } from '@quorate/qemu/testing/installed';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createApiHelpers, POLL_OPTIONS, toCreateInput } from './testing/api-helpers';
import { createLocalReplica, type LocalReplica } from './testing/local-replica';

const NODE = { enabled: true, accel: 'tcg' };
const WEB = { name: 'web' };
const VM = { memory: '16MiB', node: 'r0', nics: [], smbiosUuid: '0f8fad5b-d9cb-469f-a165-70867728950e' };
const SCSI = { bus: 'scsi', sectorFormat: '4kn', wwn: '5000c500a1b2c3d5', serial: 'drive-scsi3' };
const controller = new AbortController();
const closer = createCloser();
let replica: LocalReplica;

const { getVm, query, mutate, runJob, expectJobSucceeds, expectChangeApplied, waitForReadyNodes } = createApiHelpers(
  () => replica,
);
const getStatus = async () => (await getVm('web')).status;
const listStates = async (name = 'web') =>
  listVmDisks(await getVm(name)).map((disk) => `${disk.slot} ${describeDiskState(disk)}`);
const getPoolDir = (node: string, pool: string): string =>
  pool === 'shared'
    ? join(replica.poolsDir, pool)
    : join(node === 'r0' ? getAgentDir(replica.dataDir) : join(replica.dataDir, node), 'pools/local');
const getDiskPath = async (slot: number, name = 'web'): Promise<string> => {
  const vm = await getVm(name);
  const { pool = '', volume = '' } = listVmDisks(vm).find((disk) => disk.slot === slot) ?? {};
  return join(getPoolDir(vm.status.node, pool), volume);
};
const qmp = async (command: string, args = {}) => {
  const monitor = openQmp(
    await connectSocket(join(readlinkSync(`/proc/${(await getStatus()).pid}/cwd`), 'qmp-spare.sock')),
  );
  return monitor.run(command, args).finally(monitor.close);
};
/** Fills the start of a disk with its slot number, through the running process. */
const writePattern = (slot: number, device = `disk-device${slot}/virtio-backend`) =>
  qmp('human-monitor-command', {
    'command-line': `qemu-io -d /machine/peripheral/${device} "write -P ${slot} 0 64k"`,
  });
const expectPattern = async (slot: number, name = 'web') =>
  expect(
    String(execFileSync('qemu-io', ['-rU', '-c', `read -P ${slot} 0 64k`, await getDiskPath(slot, name)])),
  ).toMatch(/^read 65536/);
const expectNode = async (name: string, fields = {}) =>
  expect(await qmp('query-block')).toContainEqual(
    expect.objectContaining({ inserted: expect.objectContaining({ 'node-name': name, ...fields }) }),
  );

const importIso = async (name: string): Promise<void> => {
  const iso = Buffer.alloc(MIB);
  iso.write('\x01CD001\x01', 16 * 2_048);
  const server = createServer((_request, response) => response.end(iso));
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/${name}.iso`;
  const sha256 = createHash('sha256').update(iso).digest('hex');
  await expectJobSucceeds('images.create', toCreateInput(name, { url, sha256 }));
};

describe.skipIf(installedQemu === null)('VMs with several disks', { timeout: 120_000 }, () => {
  beforeAll(async () => {
    replica = await createLocalReplica('127.0.97.41', 'r0');
    // A snapshot of 16 MiB of memory counts as 104 MiB until it has been written.
    await replica.serve({ node: NODE, workers: { http_allow_local: true }, vms: { quota_disk_bytes: 128 * MIB } });
    const dir = join(replica.dataDir, 'h1');
    const path = getPoolDir('r0', 'shared');
    for (const entry of [dir, path]) mkdirSync(entry);
    const { signal } = controller;
    setMaxListeners(0, signal);
    const { invitation } = CreateJoinTokenOutputSchema.parse(await mutate('joinTokens.create', { kind: 'node' }));
    const joined = await joinAsNode({ dir, name: 'h1', invitation: parseInvitation(invitation) }, signal);
    const context = { dir, searchPath: testPath(), logger: silentLogger, clock: systemClock, closer, signal };
    const config = ConfigSchema.parse({ node: NODE }).node;
    const connect = await startAgent(context, { config, membership: createNodeMembership(context, joined) });
    connect(joined.replicaUrls);
    await waitForReadyNodes(2);
    await mutate('pools.create', toCreateInput('shared', { path, nodes: ['r0', 'h1'], shared: true }));
  }, 100_000);
  afterAll(async () => {
    controller.abort();
    await closer.close();
    killQemusUnder(replica.dataDir);
    await replica.remove();
  });

  it('keeps a detached disk, and refuses to delete it while the guest has it', async () => {
    const disks = [{ image: 'tiny' }, { size: '1MiB' }, { size: '1MiB', pool: 'shared' }];
    await expectJobSucceeds('vms.create', toCreateInput(WEB, { ...VM, disks }));
    await expect(mutate('vms.addDisk', { ...WEB, sizeBytes: 128 * MIB })).rejects.toThrow('disk space quota');
    await expect(mutate('vms.detachDisk', { ...WEB, disk: 0 })).rejects.toThrow('system disk');
    await expect(mutate('vms.deleteDisk', { ...WEB, disk: 1, confirm: 'web' })).rejects.toThrow('is attached');
    for (const slot of [1, 2]) await writePattern(slot);

    await expectChangeApplied('vms.detachDisk', { ...WEB, disk: 1 });
    expect(await listStates()).toContain('1 detach pending (waiting for the guest)');
    await expect(mutate('vms.deleteDisk', { ...WEB, disk: 1 })).rejects.toThrow('requires confirmation');
    expect((await runJob('vms.deleteDisk', { ...WEB, disk: 1, confirm: 'web' })).error?.code).toBe('IN_USE');
    await expectJobSucceeds('vms.reset', WEB);
    await expect.poll(() => listStates(), POLL_OPTIONS).toEqual(['0 attached', '1 unused', '2 attached']);
    await expectPattern(1);
  });

  it('live-migrates right after a hot-plug and a CD change, with a gap in the slots and two pools', async () => {
    await importIso('drivers');
    await expectJobSucceeds('vms.update', { ...WEB, spec: { secondIso: 'drivers' } });
    await expectJobSucceeds('vms.addDisk', { ...WEB, ...SCSI, sizeBytes: 2 * MIB, limits: { iops: 500 } });
    await writePattern(3, 'scsi-disk3');
    await expectJobSucceeds('vms.migrate', { ...WEB });
    expect(await getStatus()).toMatchObject({ node: 'h1', state: 'running', isRestartNeeded: false });
    await expectNode('disk3', { iops: 500 });
    expect(await qmp('qom-get', { path: 'scsi-disk3', property: 'logical_block_size' })).toBe(4_096);
    await expectNode('iso1');
    expect(await qmp('query-uuid')).toEqual({ UUID: VM.smbiosUuid });
    for (const slot of [1, 2, 3]) await expectPattern(slot);
    expect(readdirSync(getPoolDir('r0', 'local')).filter((file) => file.startsWith('web-'))).toEqual([]);
  });

  it('reverts to the disks of a snapshot, and keeps a later disk as unused', async () => {
    const snapshot = { ...WEB, snapshot: 'before' };
    await expectJobSucceeds('vms.snapshot', { ...snapshot, memory: true });
    await expectChangeApplied('vms.attachDisk', { ...WEB, disk: 1 });
    await expectNode('disk1');
    await expectChangeApplied('vms.detachDisk', { ...WEB, disk: 3 });
    await expect(mutate('vms.deleteDisk', { ...WEB, disk: 3, confirm: 'web' })).rejects.toThrow('snapshots: before');
    await expectJobSucceeds('vms.revert', { ...snapshot, acceptConsequences: 'all' });
    expect(await listStates()).toEqual(['0 attached', '1 unused', '2 attached', '3 attached']);
    expect(await getStatus()).toMatchObject({ state: 'running', isRestartNeeded: false });
    await expectPattern(1);
    await expectJobSucceeds('vms.deleteSnapshot', snapshot);
  });

  it('keeps the slots of the attached disks in backups and clones', async () => {
    await expectJobSucceeds('vms.addDisk', { ...WEB, sizeBytes: MIB, bus: 'sata' });
    expect(await listStates()).toContain('4 attach pending (applies at the next start)');
    const { id } = await runJob('vmBackups.create', { vm: 'web' });
    await expectJobSucceeds('vmBackups.restore', { id, as: 'restored', start: false, copyFirst: true });
    await expectChangeApplied('vms.stop', { ...WEB, force: true });
    await expectJobSucceeds('vms.clone', { ...WEB, as: 'clone' });
    for (const name of ['restored', 'clone']) {
      expect(await listStates(name)).toEqual(['0 attached', '2 attached', '3 attached', '4 attached']);
      for (const slot of [2, 3]) await expectPattern(slot, name);
      expect((await getVm(name)).spec).toMatchObject({ smbiosUuid: 'auto', disks: [{}, {}, SCSI, {}] });
    }
  });

  it('reports how the VMs of each node access their disks', async () => {
    const { status: node } = await query(nodeKind.resourceSchema, 'nodes.get', { name: 'r0' });
    expect(node).toMatchObject({ ...installedDiskIo });
    const { status: pool } = await query(poolKind.resourceSchema, 'pools.get', { name: 'shared' });
    const diskIo = await chooseDiskIo((await readMount(replica.poolsDir)).fileSystem, {
      path: null,
      ioUringFailure: node.ioUringFailure ?? null,
    });
    expect(pool.nodes).toMatchObject([{ diskIo }, { diskIo }]);
  });

  it('keeps a rescue ISO across a live migration, but not across a stop', async () => {
    await importIso('rescue');
    await expectJobSucceeds('vms.start', { ...WEB, bootIso: 'rescue' });
    await expect(mutate('images.delete', { name: 'rescue', confirm: 'rescue' })).rejects.toThrow('in use');
    await expectJobSucceeds('vms.migrate', { ...WEB });
    expect(await getStatus()).toMatchObject({ node: 'r0', bootIso: 'rescue', isRestartNeeded: false });
    expect((await getVm('web')).spec.iso).toBeUndefined();
    await expectNode('iso0');
    await expectChangeApplied('vms.stop', { ...WEB, force: true });
    await expectChangeApplied('vms.start', WEB);
    expect((await getStatus()).bootIso).toBeUndefined();
  });

  it('deletes the file of an unused disk, and gives its slot to the next disk', async () => {
    const path = await getDiskPath(1);
    await expectJobSucceeds('vms.deleteDisk', { ...WEB, disk: 1, confirm: 'web' });
    expect(existsSync(path)).toBe(false);
    await expectJobSucceeds('vms.addDisk', { ...WEB, image: 'tiny' });
    await expectNode('disk1', { backing_file_depth: 1 });
  });
});
