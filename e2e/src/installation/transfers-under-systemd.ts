/** Checks live migration and VM backups between two hosts whose agents and QEMU processes systemd confines. */
import { ListVmBackupsOutputSchema } from '@quorate/core/api/vm-backups';
import { vmKind } from '@quorate/core/api/vms';
import { describeMigration } from '@quorate/core/vms/migration-report';
import type { SystemdHost } from '../harness/systemd-hosts';
import { step } from './test-hosts';

/** `replicaNode` is the name of the node on the replica's host. */
type Hosts = { readonly replica: SystemdHost; readonly replicaNode: string; readonly agent: SystemdHost };

const WAIT = { timeoutMs: 180_000 };
const NODE_DIR = '/var/lib/quorate/node';
const DATA_RANGE = '-P 7 1M 63M';
/** Silently drops the responses from the transfer ports, as a firewall would. */
const FIREWALL_RULE = 'sport 61000-61099 blackhole';

const getDiskPattern = (vm: string): string => `${NODE_DIR}/pools/local/${vm}-*.qcow2`;

/** Runs the checks with VMs of their own, and deletes those VMs afterward. */
export const checkTransfersUnderSystemd = async ({ replica, replicaNode, agent }: Hosts): Promise<void> => {
  const quorate = (command: string) => replica.runOrThrow(`quorate ${command}`, WAIT);
  const getVm = async () => vmKind.resourceSchema.parse(JSON.parse(await quorate('vm show data -o json')));
  let count = 0;
  /** Makes the guest increment its counter and write it to the disk. A guest that has restarted counts from 0. */
  const writeInGuest = async (host: SystemdHost): Promise<void> => {
    count += 1;
    await host.runOrThrow(
      `cd ${NODE_DIR}/vms/${(await getVm()).metadata.id} && until grep -q button console.log; do sleep 0.2; done && ` +
        `(printf CW; until grep -q 'disk ${count}' console.log; do sleep 0.2; done) | nc -q 0 -U serial.sock`,
    );
  };
  const expectMigrated = async (host: SystemdHost, path: 'direct' | 'relayed'): Promise<string> => {
    const { lastMigration: report } = (await getVm()).status;
    if (report === undefined || (report.relayReason === null) !== (path === 'direct'))
      throw new Error(`the migration was not ${path}: ${JSON.stringify(report)}`);
    await host.runOrThrow(`qemu-io -f qcow2 -Ur -c 'read ${DATA_RANGE}' ${getDiskPattern('data')}`);
    await writeInGuest(host);
    return `${describeMigration(report)} (${report.relayReason ?? path})`;
  };

  await step('live-migrate a VM with its disk directly, although its QEMU has no network access', async () => {
    await quorate(`vm create data --image tiny --memory 16M --disk 64M --node ${agent.name} --network none --no-start`);
    await agent.runOrThrow(`qemu-io -f qcow2 -c 'write ${DATA_RANGE}' ${getDiskPattern('data')}`);
    await quorate('vm start data');
    await writeInGuest(agent);
    await quorate(`vm migrate data ${replicaNode} --live-only`);
    return expectMigrated(replica, 'direct');
  });
  await step('a firewall interrupts a migration, and the replica relays the next attempt', async () => {
    const jobId = (await quorate(`vm migrate data ${agent.name} --live-only --bandwidth 3M --no-wait`)).trim();
    await replica.runOrThrow(`until quorate job show ${jobId} | grep -q 'copying disks'; do sleep 0.2; done`);
    await agent.runOrThrow(`ip rule add ${FIREWALL_RULE}`);
    await writeInGuest(replica);
    await quorate(`job wait ${jobId}`);
    await agent.runOrThrow(`ip rule delete ${FIREWALL_RULE}`);
    return expectMigrated(agent, 'relayed');
  });
  await step('back up the running VM to the other node twice, and restore the incremental backup', async () => {
    const backUp = `backup create data --to node --node ${replicaNode}`;
    await quorate(`${backUp} --no-verify`);
    await writeInGuest(agent);
    await quorate(backUp);
    const [latest] = ListVmBackupsOutputSchema.parse(JSON.parse(await quorate('backup list data -o json'))).backups;
    if (!latest?.isIncremental) throw new Error(`the second backup is not incremental: ${JSON.stringify(latest)}`);
    await quorate(`restore ${latest.id} --name restored --node ${agent.name}`);
    await quorate('vm wait --restore restored');
    await quorate('vm stop data');
    await agent.runOrThrow(`qemu-img compare ${getDiskPattern('data')} ${getDiskPattern('restored')}`);
    for (const name of ['data', 'restored']) await quorate(`vm delete ${name} --yes`);
    return `read ${latest.readBytes} bytes, boot test ${latest.verification?.outcome}, the disks are identical`;
  });
};
