/** Cards on a bridge of the host: a tap for each, made by `ip`. A tap outlives its QEMU, so those that nobody needs are looked for. */
import { createHash } from 'node:crypto';
import { AppError, isAppError } from '@quorate/core/errors/app-error';
import { exec } from '@quorate/kit/exec';
import { z } from 'zod';
import type { AgentHere } from '../here';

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

export const createTaps = ({ dir, searchPath }: Pick<AgentHere, 'dir' | 'searchPath'>) => {
  const hashed = (text: string, length: number) => createHash('sha256').update(text).digest('hex').slice(0, length);
  // A host may have several nodes, and each sweeps only its own.
  const prefix = `qt${hashed(dir, 4)}`;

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
  const run = async (lines: readonly string[], signal: AbortSignal): Promise<void> => {
    if (lines.length > 0) await ip(['-batch', '-'], { input: `${lines.join('\n')}\n`, signal });
  };
  const links = async (signal: AbortSignal) =>
    LinksSchema.parse(JSON.parse(await ip(['-json', '-details', '-stats', 'link', 'show'], { signal })));
  const isBridge = ({ linkinfo }: Link) => linkinfo?.info_kind === 'bridge';

  /** A bridge whose MAC nobody has set takes that of a port, and its host then drops off the network; and it takes the lowest MTU of them. */
  const joining = (name: string, { ifname, address, mtu }: Link) => [
    `link set dev ${ifname} address ${address}`,
    `link set dev ${name} mtu ${mtu} master ${ifname} up`,
  ];

  return {
    nameOf: (vm: string, index: number): string => `${prefix}${hashed(vm, 8)}${index}`,
    /** None where `ip` is missing. */
    bridges: async (signal: AbortSignal): Promise<string[]> =>
      (await links(signal).catch(() => [])).filter(isBridge).map(({ ifname }) => ifname),
    /** Anew; only our user may open them. Throws NODE_UNSCHEDULABLE. */
    make: async (taps: readonly Tap[], signal: AbortSignal): Promise<void> => {
      const found = await links(signal);
      const lines = taps.flatMap(({ name, bridge }) => {
        const master = found.find((link) => link.ifname === bridge && isBridge(link));
        if (!master)
          throw new AppError('NODE_UNSCHEDULABLE', {
            message: `bridge ${bridge} does not exist on this node`,
            hint: 'Create the bridge on the affected node, or migrate the VM to another node.',
          });
        const old = found.some(({ ifname }) => ifname === name) ? [`link delete dev ${name}`] : [];
        return [...old, `tuntap add dev ${name} mode tap user ${process.getuid?.()}`, ...joining(name, master)];
      });
      await run(lines, signal);
    },
    /** Removes all of this node but `wanted`, and puts those back whose bridge was made anew. Tells their counters, as the guest sees them. */
    reconcile: async (wanted: readonly Tap[], signal: AbortSignal) => {
      const found = await links(signal);
      const own = found.filter(({ ifname, linkinfo }) => ifname.startsWith(prefix) && linkinfo?.info_kind === 'tun');
      const lines = own.flatMap(({ ifname, master }) => {
        const tap = wanted.find(({ name }) => name === ifname);
        if (tap === undefined) return [`link delete dev ${ifname}`];
        const bridge = found.find((link) => link.ifname === tap.bridge && isBridge(link));
        return master === undefined && bridge !== undefined ? joining(ifname, bridge) : [];
      });
      await run(lines, signal);
      return own.map(({ ifname, stats64 }) => ({
        name: ifname,
        receivedBytes: stats64?.tx.bytes ?? 0,
        sentBytes: stats64?.rx.bytes ?? 0,
      }));
    },
  };
};
