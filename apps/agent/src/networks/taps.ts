/**
 * Manages the TAP devices of NICs in bridge networks with the `ip` command. A TAP device outlives its QEMU, so unused
 * devices have to be found and removed.
 */
import { createHash } from 'node:crypto';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { z } from 'zod';
import type { AgentContext } from '../context';

const BytesSchema = z.object({ bytes: z.number() });
const LinksSchema = z.array(
  z.object({
    ifname: z.string(),
    mtu: z.number(),
    address: z.string().optional(),
    master: z.string().optional(),
    linkinfo: z.object({ info_kind: z.string().optional() }).optional(),
    stats64: z.object({ rx: BytesSchema, tx: BytesSchema }).optional(),
  }),
);
type Link = z.infer<typeof LinksSchema>[number];

export type Tap = { readonly name: string; readonly bridge: string };

/** Creates the functions that create, list and reconcile this node's TAP devices. */
export const createTapManager = ({ dir, searchPath }: Pick<AgentContext, 'dir' | 'searchPath'>) => {
  const shortHash = (text: string, length: number) => createHash('sha256').update(text).digest('hex').slice(0, length);
  // A host can run several nodes. The prefix ensures that each node removes only its own devices.
  const prefix = `qt${shortHash(dir, 4)}`;

  const ip = async (
    args: readonly string[],
    { input = '', signal }: { readonly input?: string; readonly signal: AbortSignal },
  ): Promise<string> => {
    const env = { PATH: `${searchPath}:/usr/sbin:/sbin`, LC_ALL: 'C' };
    const { code, stdout, stderr } = await exec('ip', args, { input, env, signal, maxBytes: 2 ** 24 }).catch(
      (cause: unknown) => {
        if (!isAppError(cause, 'UNSUPPORTED')) throw cause;
        throw new AppError('NODE_UNSCHEDULABLE', {
          message: 'bridge networks require the "ip" command, which is not installed on this node',
          hint: 'Run "apt install iproute2" on the affected node.',
          cause,
        });
      },
    );
    if (code === 0) return stdout;
    throw new AppError('NODE_UNSCHEDULABLE', {
      message: `failed to attach the VM to a bridge on this node: ${stderr.trim().split('\n')[0]}`,
      hint: 'Bridge networks require /dev/net/tun and the CAP_NET_ADMIN capability. NAT networks require neither.',
    });
  };
  const runBatch = async (lines: readonly string[], signal: AbortSignal): Promise<void> => {
    if (lines.length > 0) await ip(['-batch', '-'], { input: `${lines.join('\n')}\n`, signal });
  };
  const listLinks = async (signal: AbortSignal) =>
    LinksSchema.parse(JSON.parse(await ip(['-json', '-details', '-stats', 'link', 'show'], { signal })));
  const isBridge = ({ linkinfo }: Link) => linkinfo?.info_kind === 'bridge';

  /**
   * Returns the commands that attach a TAP device to a bridge. They first pin the bridge's MAC address, because a
   * bridge otherwise adopts that of a port, which disconnects the host. They also copy the bridge's MTU, because a
   * bridge adopts the lowest MTU of its ports.
   */
  const attachCommands = (name: string, { ifname, address, mtu }: Link) => [
    `link set dev ${ifname} address ${address}`,
    `link set dev ${name} mtu ${mtu} master ${ifname} up`,
  ];

  return {
    tapName: (vm: string, index: number): string => `${prefix}${shortHash(vm, 8)}${index}`,
    /** Lists the host's bridges. The list is empty if `ip` is not installed. */
    bridges: async (signal: AbortSignal): Promise<string[]> =>
      (await listLinks(signal).catch(() => [])).filter(isBridge).map(({ ifname }) => ifname),
    /**
     * Creates the TAP devices, replacing any with the same names. Only the agent's user may open them. Throws
     * `NODE_UNSCHEDULABLE`.
     */
    create: async (taps: readonly Tap[], signal: AbortSignal): Promise<void> => {
      const links = await listLinks(signal);
      const lines = taps.flatMap(({ name, bridge }) => {
        const master = links.find((link) => link.ifname === bridge && isBridge(link));
        if (!master)
          throw new AppError('NODE_UNSCHEDULABLE', {
            message: `bridge ${bridge} does not exist on this node`,
            hint: 'Create the bridge on the affected node, or migrate the VM to another node.',
          });
        const deleteExisting = links.some(({ ifname }) => ifname === name) ? [`link delete dev ${name}`] : [];
        return [
          ...deleteExisting,
          `tuntap add dev ${name} mode tap user ${process.getuid?.()}`,
          ...attachCommands(name, master),
        ];
      });
      await runBatch(lines, signal);
    },
    /**
     * Removes this node's TAP devices that are not in `desiredTaps`, and reattaches those whose bridge was recreated.
     * Returns their traffic counters from the guest's point of view.
     */
    reconcile: async (desiredTaps: readonly Tap[], signal: AbortSignal) => {
      const links = await listLinks(signal);
      const nodeTaps = links.filter(
        ({ ifname, linkinfo }) => ifname.startsWith(prefix) && linkinfo?.info_kind === 'tun',
      );
      const lines = nodeTaps.flatMap(({ ifname, master }) => {
        const tap = desiredTaps.find(({ name }) => name === ifname);
        if (tap === undefined) return [`link delete dev ${ifname}`];
        const bridge = links.find((link) => link.ifname === tap.bridge && isBridge(link));
        return master === undefined && bridge !== undefined ? attachCommands(ifname, bridge) : [];
      });
      await runBatch(lines, signal);
      return nodeTaps.map(({ ifname, stats64 }) => ({
        name: ifname,
        receivedBytes: stats64?.tx.bytes ?? 0,
        sentBytes: stats64?.rx.bytes ?? 0,
      }));
    },
  };
};
