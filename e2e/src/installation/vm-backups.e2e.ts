/**
 * Tests snapshots, clones and random access to VM backups in the sandboxes of the packaged systemd units. The VMs run
 * on a node that is not a replica, and the repository is stored on the replica.
 */
import { ListVmBackupsOutputSchema, type VmBackup } from '@quorate/core/api/vm-backups';
import { vmKind } from '@quorate/core/api/vms';
import { expect, it } from 'vitest';
import type { SystemdHost } from '../harness/systemd-hosts';
import { waitFor } from '../harness/wait-for';
import { INSTALLATION, startHosts, step, usePackages } from './test-hosts';
import { REPLICA_NODE, setUpNodes } from './vms-under-systemd';

type Cluster = ReturnType<typeof createCluster>;

const WAIT = { timeoutMs: 180_000 };
/** The first use builds the appliance, which then boots without KVM. */
const APPLIANCE_WAIT = { timeoutMs: 900_000 };
const NODE_DIR = '/var/lib/quorate/node';
const GUESTFS_DIR = '/usr/lib/x86_64-linux-gnu/guestfs';
const APPLIANCE_UNITS = "'quorate-boot-test-*'";
const FILE_SYSTEM = '/root/ext4.raw';

const getPackages = usePackages();

it('snapshots, clones, instant restore and file restore work under the units', INSTALLATION, async () => {
  const options = { suite: 'bookworm', areNodes: true, hasLibguestfs: true, packages: getPackages() };
  const hosts = (await startHosts(2, options)) as [SystemdHost, SystemdHost];
  // The nodes start as if libguestfs were not installed.
  for (const host of hosts) await host.runOrThrow(`mv ${GUESTFS_DIR} /root/guestfs`);
  await setUpNodes(hosts);
  const cluster = createCluster(hosts);
  await createVm(cluster);
  await checkSnapshotAndClone(cluster);
  const backup = await createVerifiedBackup(cluster);
  await checkInstantRestore(cluster, backup);
  await checkFileRestore(cluster, backup);
  await checkMaintenance(cluster, backup);
});

const createCluster = ([replica, agent]: readonly [SystemdHost, SystemdHost]) => {
  const quorate = (command: string) => replica.runOrThrow(`quorate ${command}`, WAIT);
  const getVm = async (name: string) =>
    vmKind.resourceSchema.parse(JSON.parse(await quorate(`vm show ${name} -o json`)));
  const getDataDiskPath = async (name: string) =>
    `${NODE_DIR}/pools/local/${(await getVm(name)).status.disks[1]?.volume}`;
  /** Types commands of the tiny guest, and waits until the guest has responded with `response`. */
  const typeInGuest = async (name: string, keys: string, response: string): Promise<void> => {
    const { id } = (await getVm(name)).metadata;
    await agent.runOrThrow(
      `cd ${NODE_DIR}/vms/${id} && until grep -q button console.log; do sleep 0.2; done && ` +
        `start=$(($(wc -c < console.log) + 1)) && (printf ${keys}; ` +
        `until tail -c +$start console.log | grep -q '${response}'; do sleep 0.2; done) | nc -q 0 -U serial.sock`,
    );
  };
  return { replica, agent, quorate, getVm, getDataDiskPath, typeInGuest };
};

const createVm = ({ agent, quorate, getDataDiskPath }: Cluster): Promise<void> =>
  step('create a VM whose second disk has a file system', async () => {
    await quorate(`vm create data --image tiny --memory 16M --node ${agent.name} --network none --no-start`);
    await quorate('vm disk create data 128M');
    await agent.runOrThrow(
      'mkdir /root/files && echo hello > /root/files/note && head -c 96M /dev/urandom > /root/files/random && ' +
        `mkfs.ext4 -q -d /root/files ${FILE_SYSTEM} 128M && ` +
        `qemu-img convert -n -f raw -O qcow2 ${FILE_SYSTEM} ${await getDataDiskPath('data')}`,
    );
    await quorate('vm start data');
    return 'running';
  });

const checkSnapshotAndClone = async ({ agent, quorate, getDataDiskPath, typeInGuest }: Cluster): Promise<void> => {
  await step('save the memory of the running VM, and revert to that snapshot', async () => {
    await typeInGuest('data', 'C', 'count 1');
    await quorate('vm snapshot create data warm --memory');
    await typeInGuest('data', 'C', 'count 2');
    await quorate('vm snapshot revert data warm --yes');
    // A guest that has booted would write 1, and a guest that was not reverted would write 3.
    await typeInGuest('data', 'CW', 'disk 2');
    return 'the guest continues with the saved memory';
  });
  await step('clone the running VM', async () => {
    await quorate('vm clone data twin --start');
    await typeInGuest('twin', 'D', 'disk 2');
    await typeInGuest('data', 'C', 'count 3');
    await agent.runOrThrow(`qemu-img compare -U ${FILE_SYSTEM} ${await getDataDiskPath('twin')}`);
    await quorate('vm delete twin --yes');
    return 'the clone has the data, and the original has kept running';
  });
};

const createVerifiedBackup = async ({ quorate }: Cluster): Promise<VmBackup> => {
  const getBackup = async (): Promise<VmBackup> => {
    const [backup] = ListVmBackupsOutputSchema.parse(JSON.parse(await quorate('backup list data -o json'))).backups;
    if (backup === undefined) throw new Error('the VM has no backup');
    return backup;
  };
  await step('back up the VM, and boot a test VM from the repository', async () => {
    await quorate(`backup create data --to node --node ${REPLICA_NODE}`);
    const { verification } = await getBackup();
    expect(verification?.outcome, verification?.message).toBe('passed');
    return `${verification?.message}`;
  });
  return getBackup();
};

const checkInstantRestore = (cluster: Cluster, { id }: VmBackup): Promise<void> =>
  step('start a VM from the backup, and restart the daemon and the agent during the copy', async () => {
    const { replica, agent, quorate, getVm, getDataDiskPath, typeInGuest } = cluster;
    // At this rate, the copy of the random data would take more than 100 seconds.
    await replica.runOrThrow('tc qdisc add dev eth0 root tbf rate 8mbit burst 128k latency 50ms');
    await quorate(`restore ${id} --name restored --node ${agent.name} --start`);
    await typeInGuest('restored', 'DC', 'count 1');
    const diskPath = await getDataDiskPath('restored');
    const { pid } = (await getVm('restored')).status;
    await replica.runOrThrow('systemctl restart quorated', WAIT);
    // QEMU has changed its user by now, and must connect to the socket of the new agent as that user.
    await agent.runOrThrow('systemctl restart quorate-agent', WAIT);
    expect(await agent.runOrThrow(`qemu-img info -U ${diskPath}`)).toContain('backing file:');
    await replica.runOrThrow('tc qdisc delete dev eth0 root');
    await quorate('vm wait --restore restored');
    await typeInGuest('restored', 'D', 'disk 2');
    await typeInGuest('restored', 'C', 'count 2');
    expect((await getVm('restored')).status.pid).toBe(pid);
    await quorate('vm stop restored');
    await agent.runOrThrow(`qemu-img compare ${FILE_SYSTEM} ${diskPath}`);
    await quorate('vm delete restored --yes');
    return `the process ${pid} has completed the disks`;
  });

const checkFileRestore = async ({ replica, agent, quorate }: Cluster, { id }: VmBackup): Promise<void> => {
  const listFiles = () => replica.run(`quorate backup files list ${id} /disk1 --all`, APPLIANCE_WAIT);
  const missingMessage = 'file restore requires libguestfs, which is not installed';
  await step('file restore names the missing package', async () => {
    const { code, stderr } = await listFiles();
    expect(stderr.replaceAll(/\s+/g, ' ')).toMatch(new RegExp(`${missingMessage}.*apt-get install .*libguestfs0`));
    return `exit status ${code}`;
  });
  await step('the running agent finds libguestfs, builds the appliance, and serves a file', async () => {
    await agent.runOrThrow(`mv /root/guestfs ${GUESTFS_DIR}`);
    const tryList = async () => {
      const result = await listFiles();
      return result.stderr.replaceAll(/\s+/g, ' ').includes(missingMessage) ? null : result;
    };
    const description = 'the node to report libguestfs';
    const { stdout, stderr } = await waitFor(tryList, { ...APPLIANCE_WAIT, everyMs: 2_000, description });
    expect(stdout, stderr).toContain('note');
    await quorate(`backup files download ${id} /disk1/note --to /root/note`);
    expect(await replica.runOrThrow('cat /root/note')).toBe('hello\n');
    const uid = await agent.runOrThrow(
      `ps -o euid= -p $(systemctl show --value --property MainPID ${APPLIANCE_UNITS})`,
    );
    expect(Number(uid)).toBeGreaterThan(0);
    return `the appliance runs as user ${uid.trim()}`;
  });
  await step('the appliance stops with the agent', async () => {
    await agent.runOrThrow('systemctl stop quorate-agent', WAIT);
    await agent.runOrThrow(`while systemctl list-units --no-legend ${APPLIANCE_UNITS} | grep -q .; do sleep 0.2; done`);
    await agent.runOrThrow('systemctl start quorate-agent', WAIT);
    return 'no unit is left';
  });
};

const checkMaintenance = ({ replica, agent, quorate }: Cluster, { id, repository }: VmBackup): Promise<void> =>
  step("change the trusted nodes and the repository's password, and purge the deleted backup", async () => {
    await quorate(`host set --trust ${agent.name}`);
    await quorate(`host set --untrust ${agent.name}`);
    await quorate(`backup repository password --change ${repository}`);
    await quorate(`backup delete ${id} --yes`);
    const purged = JSON.parse(await replica.runOrThrow('quorated backup purge --vms --confirm purge --json', WAIT));
    expect(purged).toMatchObject({ vmBackups: [id], pruneJobs: [expect.any(String)] });
    await quorate(`job wait ${purged.pruneJobs[0]}`);
    return 'the prune has succeeded';
  });
