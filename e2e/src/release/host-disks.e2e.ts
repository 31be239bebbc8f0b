/**
 * Tests pools on disks, mirrors and NFS through the CLI, on a real host with the packaged agent and host service. The
 * steps share the host, because every boot takes a long time under emulation.
 */

import { ListHostDisksOutputSchema } from '@quorate/core/api/host-disks';
import { HostSchema } from '@quorate/core/api/hosts';
import { poolKind } from '@quorate/core/api/pools';
import { NFS_EXPORT_OPTIONS, NFS_OWNER_ID } from '@quorate/core/nodes/pool-file-system';
import { GIB } from '@quorate/core/units';
import { describe, expect, it } from 'vitest';
import { createVmHelpers } from '../harness/node-host';
import { STEP_TIMEOUT_MS } from '../harness/real-hosts/host-shell';
import type { RealNode } from '../harness/real-hosts/roles';
import { useRealHosts } from '../harness/real-hosts/use-real-hosts';
import { expectSuccess } from '../harness/run-command';

/** An NVMe drive that reports degraded reliability. */
const FAILING_DRIVE = [
  ...['-blockdev', `driver=null-co,node-name=failing,size=${GIB},read-zeroes=on`],
  ...['-device', 'nvme,drive=failing,serial=failing,smart_critical_warning=4'],
];

describe('the disks of a real host', { timeout: 3 * STEP_TIMEOUT_MS }, () => {
  const getHosts = useRealHosts('host-disks', { block: 168, story: true });
  let host: RealNode;

  const replica = () => getHosts().cluster.replica(0);
  const tryCli = (command: string) => replica().quorate(command.split(' '), { timeoutMs: STEP_TIMEOUT_MS });
  const cli = async (command: string): Promise<string> => expectSuccess(command, await tryCli(command)).stdout;
  const readError = async (command: string) => (await tryCli(command)).stderr.replaceAll(/\s+/g, ' ');
  const list = async () => ListHostDisksOutputSchema.parse(JSON.parse(await cli('host disk list h1 -o json')));
  /** Returns the options that confirm the erase of these disks with their current content. */
  const select = async (...ids: string[]): Promise<string> => {
    const { disks } = await list();
    const toOption = (id: string) =>
      `--disk ${id}@${disks.find((disk) => disk.id === id)?.fingerprint ?? '0'.repeat(32)}`;
    return `${ids.map(toOption).join(' ')} --yes`;
  };
  const readMount = async (pool: string) =>
    HostSchema.parse(await replica().query('hosts.get', { name: 'h1' })).report?.disks.mounts.find(
      (mount) => mount.pool === pool,
    );
  const waitForMirror = (state: string) =>
    getHosts().waitFor(async () => {
      const mount = await readMount('safe');
      return mount?.state === 'mounted' && mount.mirror?.state === state && mount.mirror;
    }, `a ${state} mirror`);
  const waitForCheck = (code: string, isFailing = true) =>
    getHosts().waitFor(
      async () => JSON.stringify(await replica().query('cluster.status', undefined)).includes(code) === isFailing,
      `the health check ${code}`,
    );
  const getVm = () => createVmHelpers(replica()).vm('db');

  it('lists the disks, and reports one that is failing', async () => {
    await getHosts().cluster.bootstrap();
    const extraDiskBytes = [GIB, GIB, GIB, GIB];
    host = await getHosts().addNode('h1', { memoryBytes: GIB, extraDiskBytes, qemuArgs: FAILING_DRIVE });
    const { disks } = await list();
    expect(disks.find(({ id }) => id === 'disk0')?.use?.kind).toBe('system');
    expect(disks.find(({ id }) => id === 'failing')?.smart.status).toBe('failing');
    await waitForCheck('HOST_DISK_FAILING');
  });

  it('erases no disk that is in use or has changed', async () => {
    await host.run('echo ,,L | sfdisk -q --label gpt /dev/vde; udevadm settle; mke2fs -q /dev/vde1');
    const stale = await select('disk4');
    await host.run('e2label /dev/vde1 changed');
    expect(await readError(`host disk create-pool h1 one ${stale}`)).toContain('DISK_CHANGED');
    expect(await readError(`host disk create-pool h1 one ${await select('disk0')}`)).toContain('operating system');
    expect(await host.run('e2label /dev/vde1')).toBe('changed');
  });

  it('wipes an old RAID array only as a whole, when it is idle and has no backups', async () => {
    const snapshot = `/media/snapshots/${'a'.repeat(64)}`;
    const createArray =
      'mdadm --create /dev/md9 --run --assume-clean -e 1.2 -l 1 -n 2 /dev/vdb /dev/vdc; mke2fs -qF /dev/md9 16M';
    // The host service does not see this mount, as if another system had written to the array.
    const editArray = (command: string) =>
      host.run(`unshare --mount sh -ec 'mount /dev/md9 /media; ${command}; umount /media'; udevadm settle`);
    const wipe = async (...ids: string[]) => `host disk wipe h1 ${await select(...ids)}`;
    await host.run(`${createArray}; udevadm settle; mount /dev/md9 /media`);
    expect(await readError(`${await wipe('disk1', 'disk2')} --destroy raid`)).toContain('is mounted at /media');
    await host.run('umount /media; udevadm settle');
    expect(await readError(`${await wipe('disk1', 'disk2')} --destroy raid`)).toContain('was mounted on this host');

    await host.run(`mdadm --stop /dev/md9; wipefs --all /dev/vdb /dev/vdc; udevadm settle; ${createArray}`);
    await editArray(`mkdir /media/snapshots; touch ${snapshot}`);
    const wipeBoth = await wipe('disk1', 'disk2');
    expect(await readError(wipeBoth)).toContain('--destroy raid');
    expect(await readError(`${await wipe('disk1')} --destroy raid`)).toContain('shares its storage with disk2');
    expect(await readError(`${wipeBoth} --destroy raid`)).toContain('contains backups');
    await editArray(`rm ${snapshot}`);
    await cli(`${wipeBoth} --destroy raid`);
    expect(await host.run('cat /proc/mdstat; wipefs /dev/vdb /dev/vdc')).not.toMatch(/md9|raid_member/);
  });

  it('creates pools that the running agent and its VMs can use', async () => {
    await cli(`host disk create-pool h1 one ${await select('disk4')}`);
    await cli(`host disk create-pool h1 safe ${await select('disk1', 'disk2')}`);
    await cli('vm create db --image tiny --memory 16M --network none --disk 64M --pool safe');
    expect(await host.run('findmnt -no FSTYPE /mnt/quorate/safe; ls /mnt/quorate/safe')).toMatch(/^xfs\n.*qcow2/s);
    await waitForMirror('healthy');
  });

  it('boots without two disks, runs the VM on the degraded mirror, and protects the empty mount point', async () => {
    const { pid } = (await getVm()).status;
    await host.cutPower();
    await host.powerOn({ withoutDisks: ['disk1', 'disk4'] });
    await waitForCheck('HOST_MIRROR_DEGRADED');
    await getHosts().waitFor(async () => {
      const { status } = await getVm();
      return status.state === 'running' && status.pid !== pid;
    }, 'the VM to start');
    await expect(host.run('touch /mnt/quorate/one/file')).rejects.toThrow('not permitted');
    await waitForCheck('POOL_UNUSABLE');
  });

  it('replaces the missing disk while the VM runs', async () => {
    const { pid } = (await getVm()).status;
    await cli(`host disk replace h1 safe ${await select('disk3')}`);
    await waitForMirror('healthy');
    expect((await readMount('safe'))?.disks.toSorted()).toEqual(['disk2', 'disk3']);
    await waitForCheck('HOST_MIRROR_DEGRADED', false);
    expect((await getVm()).status).toMatchObject({ state: 'running', pid });
  });

  it('deletes a pool only without VMs and backups', async () => {
    expect(await readError('host disk delete-pool h1 safe --erase-files --yes')).toContain('IN_USE');
    await cli('vm stop --force db');
    await cli('vm delete db --yes');
    // The cluster has no record of this backup, as after a restore.
    const snapshots = '/mnt/quorate/safe/restic/r/snapshots';
    await host.run(`mkdir -p ${snapshots}; touch ${snapshots}/${'a'.repeat(64)}`);
    expect(await readError('host disk delete-pool h1 safe --erase-files --yes')).toContain('DISK_HAS_BACKUPS');
    await host.run(`rm ${snapshots}/*`);
    await cli('host disk delete-pool h1 safe --yes');
    await cli('host disk delete-pool h1 one --yes');
    const { disks, mounts } = await list();
    expect(mounts).toEqual([]);
    expect(disks.filter(({ use }) => use !== null).map(({ id }) => id)).toEqual(['disk0']);
  });

  it('mounts an NFS export, also on a node that joins later, and unmounts it', async () => {
    const nfs = await getHosts().addNfsServer();
    const source = await nfs.addExport('vms', { options: NFS_EXPORT_OPTIONS, owner: String(NFS_OWNER_ID) });
    expect(await readError(`storage create nas --nfs ${source}-missing`)).toContain('cannot mount');
    await cli(`storage create nas --nfs ${source}`);
    const second = await getHosts().addNode('h2', { memoryBytes: GIB });
    const readPool = async () => poolKind.resourceSchema.parse(await replica().query('pools.get', { name: 'nas' }));
    await getHosts().waitFor(async () => (await readPool()).spec.nodes?.includes('h2'), 'h2 to be added to the pool');
    expect((await readPool()).status.supportsLocks).toBe(true);
    await cli('storage delete --unmount nas --yes');
    for (const node of [host, second])
      expect(await node.run('ls /mnt/quorate /etc/systemd/system; cat /proc/mounts')).not.toMatch(/\bnas\b/);
  });
});
