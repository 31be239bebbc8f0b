/**
 * Finds out with real packets which ports of a VM are reachable. The tiny guest has no network stack, so the gateway of
 * its network sends UDP broadcasts, and an nftables counter behind Quorate's filters counts those that reach the VM's
 * TAP device. A broadcast needs no ARP reply, and passes the same rules for that device as any other packet.
 */
import { readdirSync, readFileSync } from 'node:fs';
import path from 'node:path';
import { DEVICES } from '@quorate/network/layout';
import * as z from 'zod';
import { StopWaitingError, waitFor } from '../harness/wait-for';
import { isPortDenied, listAlwaysDeniedPorts, type Model, type ModelVm, PORTS } from './model';
import { listQemus, type Qemu, type Testbed, WAIT } from './testbed';

type Delivery = { readonly qemu: Qemu; readonly port: number };
/** `before` is the model from before the operation. */
type Expectation = { readonly before: Model; readonly model: Model; readonly vms: readonly ModelVm[] };

const ProcessRecordSchema = z.object({ pid: z.number() });
/** The network service ignores a table whose name does not start with "quorate_". */
const TABLE = 'bridge drill';
/** The chain `inbound` of the network service has the priority -10. */
const HOOK = 'type filter hook postrouting priority 100;';

/**
 * Sends one packet to each port of each process's VM, and returns those that arrive. Calls must not overlap.
 *
 * @throws Error if a process exits or a network is removed in the meantime.
 */
export const sendPackets = async (testbed: Testbed, qemus: readonly Qemu[]): Promise<Delivery[]> => {
  const onNode = (node: string) => qemus.filter((qemu) => qemu.node === node);
  const results = await Promise.allSettled(testbed.hosts.map(({ name }) => sendOnNode(testbed, name, onNode(name))));
  return results.flatMap((result) => {
    if (result.status === 'rejected') throw result.reason;
    return result.value;
  });
};

/** Throws if a packet has reached a port that all of the models deny. Such a violation ends a `waitFor`. */
export const requireNoneDenied = (models: readonly Model[], deliveries: readonly Delivery[]): void => {
  for (const { qemu, port } of deliveries) {
    if (!listAlwaysDeniedPorts(models, qemu.vmId).includes(port)) continue;
    const name = models.flatMap(({ vms }) => vms).find(({ id }) => id === qemu.vmId)?.name ?? qemu.vmId;
    throw new StopWaitingError(`a packet reached the denied port ${port} of VM ${name} on node ${qemu.node}`);
  }
};

/** Waits until the nodes enforce the model for these VMs. A port that was already denied must be closed immediately. */
export const verifyReachability = async (testbed: Testbed, expectation: Expectation): Promise<void> => {
  const { before, model, vms } = expectation;
  const running = vms.filter(({ isRunning }) => isRunning);
  const isEnforced = async (): Promise<boolean> => {
    const qemus = listQemus(testbed).filter(({ vmId }) => running.some(({ id }) => id === vmId));
    const deliveries = await sendPackets(testbed, qemus);
    requireNoneDenied([before, model], deliveries);
    const problems = running.flatMap((vm) =>
      PORTS.flatMap((port) => {
        const isOpen = deliveries.some((delivery) => delivery.qemu.vmId === vm.id && delivery.port === port);
        if (isPortDenied(model, vm, port)) return isOpen ? [`the denied port ${port} of VM ${vm.name} is open`] : [];
        return isOpen ? [] : [`the allowed port ${port} of VM ${vm.name} is not reachable`];
      }),
    );
    if (problems.length > 0) throw new Error(problems.join('\n'));
    return true;
  };
  await waitFor(isEnforced, { ...WAIT, description: 'the nodes to enforce the security groups' });
};

const sendOnNode = async ({ cluster }: Testbed, node: string, qemus: readonly Qemu[]): Promise<Delivery[]> => {
  if (qemus.length === 0) return [];
  const host = cluster.networks?.host(node);
  if (host === undefined) throw new Error('the cluster has no overlay networks');
  const qemusByTap = new Map(qemus.map((qemu) => [readTapName(qemu), qemu]));
  const scripts = listNetworkPids(host.runDir).map((pid) => renderProbe(pid, [...qemusByTap.keys()]));
  const listing = await host.run(scripts.join('\n'));
  return [...listing.matchAll(/oifname "(\w+)".* dport (\d+) counter packets [1-9]/g)].flatMap(([, tap = '', port]) => {
    const qemu = qemusByTap.get(tap);
    return qemu === undefined ? [] : [{ qemu, port: Number(port) }];
  });
};

const readTapName = ({ pid, dir }: Qemu): string => {
  const tap = /\bifname=(\w+)/.exec(readFileSync(`/proc/${pid}/cmdline`, 'utf8'))?.[1];
  if (tap === undefined) throw new Error(`the QEMU in ${dir} has no TAP device`);
  return tap;
};

/** Returns the PIDs, as the network service sees them, of the processes that hold the namespaces of its networks. */
const listNetworkPids = (runDir: string): number[] => {
  const dir = path.join(runDir, 'processes');
  return readdirSync(dir)
    .filter((name) => /^network-\d+\.json$/.test(name))
    .map((name) => ProcessRecordSchema.parse(JSON.parse(readFileSync(path.join(dir, name), 'utf8'))).pid);
};

/** Returns a script that resets the counters, sends the packets and prints the counters, if a TAP is in the network. */
const renderProbe = (pid: number, taps: readonly string[]): string => {
  const enter = `nsenter --net=/proc/${pid}/ns/net`;
  const rules = taps.flatMap((tap) => PORTS.map((port) => `oifname "${tap}" udp dport ${port} counter`));
  const chain = ['chain delivered {', HOOK, ...rules, '}'];
  const ruleset = [`add table ${TABLE}`, `flush table ${TABLE}`, `table ${TABLE} {`, ...chain, '}'];
  const options = `broadcast,so-bindtodevice=${DEVICES.bridge}`;
  return [
    `if grep -qE '(${taps.join('|')}):' /proc/${pid}/net/dev; then`,
    `echo '${ruleset.join('\n')}' | ${enter} nft -f -`,
    ...PORTS.map((port) => `echo probe | ${enter} socat -u -t 0 - UDP4-DATAGRAM:255.255.255.255:${port},${options}`),
    `${enter} nft list table ${TABLE}`,
    'fi',
  ].join('\n');
};
