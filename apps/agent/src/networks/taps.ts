/**
 * Manages the TAP devices in the host's network namespace with the iproute2 commands `ip`, `bridge` and `tc`. A TAP device
 * outlives its QEMU, so unused devices have to be found and removed.
 */

import { createHash } from 'node:crypto';
import { statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { ETHERNET_MTU } from '@quorate/core/networks/nic-options';
import { advice, step, type Wording } from '@quorate/core/steps/advice';
import { parseRangeList } from '@quorate/core/text/range-list';
import type { VhostProblem } from '@quorate/core/vms/nic-queues';
import { exec } from '@quorate/kit/exec';
import * as z from 'zod';

const BytesSchema = z.object({ bytes: z.number() });
const LinksSchema = z.array(
  z.object({
    ifname: z.string(),
    mtu: z.number(),
    flags: z.array(z.string()).default([]),
    address: z.string().optional(),
    master: z.string().optional(),
    linkinfo: z
      .object({
        info_kind: z.string().optional(),
        info_data: z
          .object({ vlan_filtering: z.number().optional(), vlan_default_pvid: z.number().optional() })
          .optional(),
      })
      .optional(),
    stats64: z.object({ rx: BytesSchema, tx: BytesSchema }).optional(),
  }),
);
type Link = z.infer<typeof LinksSchema>[number];

/**
 * A TAP device. `bridge` is null in an overlay network, into which the network service moves the device, and for a
 * disconnected NIC, such as one of an isolated VM. `mtu` is the MTU of the guest, which the bridge must allow.
 */
export const TapSchema = z.object({
  name: z.string(),
  bridge: z.string().nullable(),
  vlan: z.number().optional(),
  trunks: z.string().optional(),
  mtu: z.number().optional(),
  rateLimitMbps: z.number().optional(),
  isMultiQueue: z.boolean().optional(),
});
export type Tap = z.infer<typeof TapSchema>;
export type TapManager = ReturnType<typeof createTapManager>;

type Tool = 'ip' | 'bridge' | 'tc';
type Command = readonly [tool: Tool, line: string];

/** Runs an iproute2 command and returns its output. Throws `NODE_UNSCHEDULABLE` if the command fails. */
export type RunNetworkTool = (
  tool: Tool,
  args: readonly string[],
  options: { readonly input?: string; readonly signal: AbortSignal },
) => Promise<string>;

const FAILURES = {
  ip: ['set up the TAP device of a NIC', 'TAP devices require /dev/net/tun and the CAP_NET_ADMIN capability.'],
  bridge: ['set the VLAN of a NIC', 'VLAN tags require a kernel with CONFIG_BRIDGE_VLAN_FILTERING.'],
  tc: [
    'limit the rate of a NIC',
    'Rate limits require the kernel modules sch_tbf, sch_ingress, cls_u32 and act_police.',
  ],
} as const satisfies Record<Tool, readonly [action: string, hint: string]>;

/** A burst holds 100 ms of traffic, and at least two of the 64 KiB segments that a TAP device passes in one piece. */
const BURST = { bytesPerMbps: 12_500, minBytes: 2 ** 17 };

/** Returns true if a QEMU that has changed its user can open TAP devices. udev allows that, but a container may not. */
export const isTunOpenToAllUsers = (): boolean =>
  ((statSync(TUN_DEVICE, { throwIfNoEntry: false })?.mode ?? 0) & 0o006) === 0o006;

/** Returns the function that runs iproute2 commands on this host. See `ServiceLocation` for `commandPrefix`. */
export const createNetworkToolRunner =
  (searchPath: string, commandPrefix: readonly string[] = []): RunNetworkTool =>
  async (tool, args, { input = '', signal }) => {
    const env = { PATH: `${searchPath}:/usr/sbin:/sbin`, LC_ALL: 'C' };
    const [file = tool, ...rest] = [...commandPrefix, tool, ...args];
    const { code, stdout, stderr } = await exec(file, rest, { input, env, signal, maxBytes: 2 ** 24 }).catch(
      (cause: unknown) => {
        if (!isAppError(cause, 'UNSUPPORTED')) throw cause;
        throw new AppError('NODE_UNSCHEDULABLE', {
          message: `VM networks require the "${tool}" command, which is not installed on this host`,
          hint: 'Run "apt install iproute2" on the affected host.',
          cause,
        });
      },
    );
    if (code === 0) return stdout;
    const [action, hint] = FAILURES[tool];
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `failed to ${action} on this host: ${stderr.trim().split('\n')[0]}`,
      hint,
    });
  };

/** Creates the functions that create, change, list and reconcile the TAP devices of the node whose directory is `dir`. */
export const createTapManager = (dir: string, runTool: RunNetworkTool, defaultUid = process.getuid?.()) => {
  const shortHash = (text: string, length: number) => createHash('sha256').update(text).digest('hex').slice(0, length);
  // A host can run several nodes. The prefix ensures that each node removes only its own devices.
  const prefix = `qt${shortHash(dir, 4)}`;

  /** Runs the commands in order, with one process for consecutive commands of a tool. Stops at the first failure. */
  const run = async (commands: readonly Command[], signal: AbortSignal): Promise<void> => {
    let input = '';
    for (const [index, [tool, line]] of commands.entries()) {
      input += `${line}\n`;
      if (commands[index + 1]?.[0] === tool) continue;
      await runTool(tool, ['-batch', '-'], { input, signal });
      input = '';
    }
  };
  const listLinks = async (signal: AbortSignal) =>
    LinksSchema.parse(JSON.parse(await runTool('ip', ['-json', '-details', '-stats', 'link', 'show'], { signal })));

  return {
    prefix,
    tapName: (vm: string, slot: number): string => `${prefix}${shortHash(vm, 8)}${slot}`,
    /** Lists the host's bridges. The lists are empty if `ip` is not installed. */
    bridges: async (signal: AbortSignal) => {
      const links = await listLinks(signal).catch(() => []);
      const details = links
        .filter(isBridge)
        .map((link) => ({ name: link.ifname, mtu: getUsableMtu(link, links), isVlanAware: isVlanAware(link) }));
      return { bridges: details.map(({ name }) => name), details };
    },
    /**
     * Creates the TAP devices, replacing any with the same names. Only the user `uid` may open them, by default the
     * user that starts QEMU. Throws `NODE_UNSCHEDULABLE`.
     */
    create: async (taps: readonly Tap[], signal: AbortSignal, uid = defaultUid): Promise<void> => {
      const links = await listLinks(signal);
      const commands = taps.flatMap((tap): Command[] => [
        ...links.filter(({ ifname }) => ifname === tap.name).map(deleteCommand),
        ['ip', `tuntap add dev ${tap.name} mode tap user ${uid}${tap.isMultiQueue ? ' multi_queue' : ''}`],
        ...rateLimitCommands(tap),
        ...(tap.bridge === null ? [] : attachCommands(tap, requireBridge(tap, links))),
      ]);
      await run(commands, signal);
    },
    /**
     * Changes the bridge and the VLAN (`link`) or the rate limit of a TAP device that is in use. If the VLAN cannot be
     * set, the device is left detached from its bridge. Throws `NODE_UNSCHEDULABLE`.
     */
    update: async (tap: Tap, changes: { readonly link: boolean; readonly rateLimit: boolean }, signal: AbortSignal) => {
      if (changes.link) {
        await run([detachCommand(tap)], signal);
        if (tap.bridge !== null) await run(attachCommands(tap, requireBridge(tap, await listLinks(signal))), signal);
      }
      if (!changes.rateLimit) return;
      // The deletion fails if the device has no limit.
      for (const parent of ['root', 'ingress'])
        await run([['tc', `qdisc del dev ${tap.name} ${parent}`]], signal).catch(() => undefined);
      await run(rateLimitCommands(tap), signal);
    },
    /**
     * Removes this node's TAP devices that are not in `desiredTaps`, reattaches those whose bridge was recreated, and
     * detaches those that must have no bridge or whose bridge no longer separates VLANs. Returns their traffic counters
     * from the guest's point of view.
     */
    reconcile: async (desiredTaps: readonly Tap[], signal: AbortSignal) => {
      const links = await listLinks(signal);
      const nodeTaps = links.filter(
        ({ ifname, linkinfo }) => ifname.startsWith(prefix) && linkinfo?.info_kind === 'tun',
      );
      const commands = nodeTaps.flatMap((link) => planRepair(link, desiredTaps, links));
      await run(commands, signal);
      return nodeTaps.map(({ ifname, stats64 }) => ({
        name: ifname,
        receivedBytes: stats64?.tx.bytes ?? 0,
        sentBytes: stats64?.rx.bytes ?? 0,
      }));
    },
  };
};

const isBridge = ({ linkinfo }: Link): boolean => linkinfo?.info_kind === 'bridge';
const isVlanAware = ({ linkinfo }: Link): boolean => linkinfo?.info_data?.vlan_filtering === 1;
const hasVlans = ({ vlan, trunks }: Tap): boolean => (vlan ?? trunks) !== undefined;
/** A bridge can be given a larger MTU than a bond or VLAN below it, and then silently drops what that port cannot send. */
const getUsableMtu = (bridge: Link, links: readonly Link[]): number => {
  const ports = links.filter(({ master, linkinfo }) => master === bridge.ifname && linkinfo?.info_kind !== 'tun');
  return Math.min(bridge.mtu, ...ports.map(({ mtu }) => mtu));
};
const findBridge = ({ bridge }: Tap, links: readonly Link[]): Link | undefined =>
  links.find((link) => link.ifname === bridge && isBridge(link));

/** Returns the commands that bring one of this node's TAP devices into its desired state. */
const planRepair = (link: Link, desiredTaps: readonly Tap[], links: readonly Link[]): Command[] => {
  const tap = desiredTaps.find(({ name }) => name === link.ifname);
  if (tap === undefined) return [deleteCommand(link)];
  if (tap.bridge === null) return link.master === undefined ? [] : [detachCommand(tap)];
  const bridge = findBridge(tap, links);
  if (bridge === undefined) return [];
  if (hasVlans(tap) && !isVlanAware(bridge)) return link.master === undefined ? [] : [detachCommand(tap)];
  // A tagged device that is attached but down was left by an agent that died before it had set the VLAN.
  const isAttached = link.master !== undefined && (!hasVlans(tap) || link.flags.includes('UP'));
  return isAttached ? [] : [detachCommand(tap), ...attachCommands(tap, bridge)];
};

const requireBridge = (tap: Tap, links: readonly Link[]): Link => {
  const { bridge: name, vlan, trunks, mtu = ETHERNET_MTU } = tap;
  const bridge = findBridge(tap, links);
  const reject = (problem: string, fix: Wording): never => {
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `bridge ${name} ${problem}`,
      hint: advice`${fix} on the affected host, or migrate the VM to another host.`,
    });
  };
  if (bridge === undefined) return reject('does not exist on this host', 'Create the bridge');
  // Such a bridge accepts VLAN settings for its ports, but ignores them.
  if (hasVlans(tap) && !isVlanAware(bridge))
    reject(
      `on this host is not VLAN-aware, so it cannot provide VLAN ${vlan ?? trunks}`,
      'Enable vlan_filtering for the bridge',
    );
  const usableMtu = getUsableMtu(bridge, links);
  if (usableMtu < mtu)
    reject(
      `on this host has an MTU of ${usableMtu}, but the network requires ${mtu}`,
      advice`Lower the network's MTU with ${step('edit-network')}, raise the MTU of the bridge and its ports`,
    );
  return bridge;
};

const deleteCommand = ({ ifname }: Link): Command => ['ip', `link delete dev ${ifname}`];
const detachCommand = ({ name }: Tap): Command => ['ip', `link set dev ${name} down nomaster`];

/**
 * Returns the commands that attach a TAP device that is down. They first pin the bridge's MAC address, because a bridge
 * otherwise adopts that of a port, which disconnects the host. They also copy the bridge's MTU, because a bridge adopts
 * the lowest MTU of its ports. The device comes up last, because a new port starts in the bridge's default VLAN.
 */
const attachCommands = (tap: Tap, bridge: Link): Command[] => [
  ['ip', `link set dev ${bridge.ifname} address ${bridge.address}`],
  ['ip', `link set dev ${tap.name} mtu ${bridge.mtu} master ${bridge.ifname}`],
  ...(hasVlans(tap) ? vlanCommands(tap, bridge) : []),
  ['ip', `link set dev ${tap.name} up`],
];

/** The untagged VLAN is added last, because a trunk that includes it would otherwise turn it into a tagged one. */
const vlanCommands = ({ name, vlan, trunks = '' }: Tap, { linkinfo }: Link): Command[] => {
  // A bridge whose default is 0 drops untagged frames.
  const untagged = vlan ?? linkinfo?.info_data?.vlan_default_pvid ?? 0;
  // iproute2 rejects a range of one VLAN.
  const tagged = parseRangeList(trunks).map(({ first, last }) => (first === last ? `${first}` : `${first}-${last}`));
  const entries = untagged === 0 ? tagged : [...tagged, `${untagged} pvid untagged`];
  return [
    ['bridge', `vlan del dev ${name} vid 1-4094`],
    ...entries.map((entry): Command => ['bridge', `vlan add dev ${name} vid ${entry}`]),
  ];
};

/** Traffic to the guest is queued (tc-tbf(8)). Linux cannot queue incoming traffic, so the excess is dropped there. */
const rateLimitCommands = ({ name, rateLimitMbps }: Tap): Command[] => {
  if (rateLimitMbps === undefined) return [];
  const limit = `rate ${rateLimitMbps}mbit burst ${Math.max(BURST.minBytes, rateLimitMbps * BURST.bytesPerMbps)}`;
  return [
    ['tc', `qdisc add dev ${name} root tbf ${limit} latency 50ms`],
    ['tc', `qdisc add dev ${name} ingress`],
    ['tc', `filter add dev ${name} ingress protocol all u32 match u32 0 0 police ${limit} mtu 128kb drop`],
  ];
};

export const TUN_DEVICE = '/dev/net/tun';
/** The device through which the kernel processes the queues of a virtio NIC. */
export const VHOST_DEVICE = '/dev/vhost-net';

/** Returns why a process with this accelerator cannot use vhost-net, or null. Opening the device loads its module. */
export const findVhostProblem = async (accel: 'kvm' | 'tcg' | undefined): Promise<VhostProblem | null> => {
  if (accel !== 'kvm') return 'emulated';
  try {
    await (await open(VHOST_DEVICE, 'r+')).close();
    return null;
  } catch (error) {
    return ['EACCES', 'EPERM'].includes((error as NodeJS.ErrnoException).code ?? '') ? 'no-permission' : 'no-device';
  }
};
