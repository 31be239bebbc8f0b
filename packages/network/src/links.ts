/** Compares the devices, addresses and routes of a namespace with the desired ones, and applies the difference. */
import { readFile } from 'node:fs/promises';
import * as z from 'zod';
import type { Host } from './host';
import type { Namespace } from './layout';
import type { Counters } from './protocol';

/** A device that must be up. Properties that are not given are left unchanged. */
type LinkSpec = {
  readonly name: string;
  readonly mtu?: number;
  readonly mac?: string;
  readonly master?: string;
  /** Addresses with their prefix length. Other addresses are removed, unless `keepsOtherAddresses` is set. */
  readonly addresses?: readonly string[];
  readonly keepsOtherAddresses?: boolean;
  /** Arguments of `ip route replace`, without the device. */
  readonly routes?: readonly string[];
};
type Device = readonly [namespace: Namespace, name: string];

const LinkSchema = z.object({
  ifname: z.string(),
  flags: z.array(z.string()),
  mtu: z.number(),
  address: z.string().optional(),
  master: z.string().optional(),
  linkinfo: z.object({ info_kind: z.string().optional() }).optional(),
  addr_info: z.array(z.object({ family: z.string(), local: z.string(), prefixlen: z.number() })).default([]),
});
type Link = z.infer<typeof LinkSchema>;

/** The arguments of `ip link set` that block a bridge port, and that open it again. */
export const LINK_STATES = { blocked: 'mode dormant state dormant', open: 'mode default state up' } as const;

/** Lists the devices of a namespace with their addresses. */
export const listLinks = async (host: Host, namespace: Namespace): Promise<Link[]> =>
  z.array(LinkSchema).parse(JSON.parse(await host.run(namespace, ['ip', '-json', '-details', 'address'])));

/** Returns the devices of a namespace without running a command. The counters are those of the device's other end. */
export const readDevices = async (host: Host, namespace: Namespace): Promise<Map<string, Counters>> => {
  const lines = (await readFile(`/proc/${host.getPid(namespace)}/net/dev`, 'utf8')).trim().split('\n').slice(2);
  return new Map(
    lines.map((line) => {
      const [name = '', ...fields] = line.trim().split(/[:\s]+/);
      return [name, { sentBytes: Number(fields[0]), receivedBytes: Number(fields[8]) }];
    }),
  );
};

export const hasDevice = async (host: Host, [namespace, name]: Device): Promise<boolean> =>
  (await readDevices(host, namespace)).has(name);

/** Deletes a device if it exists. The kernel may be deleting it concurrently, together with a namespace. */
export const deleteDevice = async (host: Host, device: Device): Promise<void> => {
  const exists = () => hasDevice(host, device).catch(() => false);
  if (!(await exists())) return;
  await host.run(device[0], ['ip', 'link', 'delete', 'dev', device[1]]).catch(async (error) => {
    if (await exists()) throw error;
  });
};

/** Runs `ip` commands in one process. If one fails, the others still run, and the promise rejects afterwards. */
export const runIp = async (host: Host, namespace: Namespace, commands: readonly string[]): Promise<void> => {
  if (commands.length > 0) await host.run(namespace, ['ip', '-force', '-batch', '-'], `${commands.join('\n')}\n`);
};

/** Connects two namespaces with a veth pair, unless both ends exist. */
export const ensureVeth = async (host: Host, outer: Device, inner: Device): Promise<void> => {
  if ((await hasDevice(host, outer)) && (await hasDevice(host, inner))) return;
  await deleteDevice(host, outer);
  await deleteDevice(host, inner);
  await runIp(host, outer[0], [`link add ${outer[1]} type veth peer name ${inner[1]} netns ${host.getPid(inner[0])}`]);
};

/** Sets kernel parameters, given by their paths in /proc/sys/net. Parameters that the kernel lacks are skipped. */
export const setParameters = async (host: Host, namespace: Namespace, values: Readonly<Record<string, number>>) => {
  const script = 'cd /proc/sys/net; while read -r file value; do [ ! -e "$file" ] || echo "$value" >"$file"; done';
  const lines = Object.entries(values).map(([file, value]) => `${file} ${value}\n`);
  await host.run(namespace, ['sh', '-ec', script], lines.join(''));
};

/** Configures existing devices. Settings that are already correct are not touched, so traffic is not interrupted. */
export const configureLinks = async (host: Host, namespace: Namespace, specs: readonly LinkSpec[]): Promise<void> => {
  const links = new Map((await listLinks(host, namespace)).map((link) => [link.ifname, link]));
  const commands = specs.flatMap((spec) => planLink(spec, links.get(spec.name)));
  await runIp(host, namespace, commands);
};

const planLink = (spec: LinkSpec, link: Link | undefined): string[] => {
  const device = `dev ${spec.name}`;
  const settings = [
    ...(spec.mtu === undefined || spec.mtu === link?.mtu ? [] : [`mtu ${spec.mtu}`]),
    ...(spec.mac === undefined || spec.mac === link?.address ? [] : [`address ${spec.mac}`]),
    ...(spec.master === undefined || spec.master === link?.master ? [] : [`master ${spec.master}`]),
    ...(link?.flags.includes('UP') ? [] : ['up']),
  ];
  const current = (link?.addr_info ?? [])
    .map(({ local, prefixlen }) => `${local}/${prefixlen}`)
    .filter((address) => !address.startsWith('fe80:'));
  const desired = spec.addresses ?? current;
  const obsolete = spec.keepsOtherAddresses ? [] : current.filter((address) => !desired.includes(address));
  return [
    ...settings.map((setting) => `link set ${device} ${setting}`),
    // Deleting a primary address also deletes the addresses that follow it in its subnet.
    ...obsolete.reverse().map((address) => `address delete ${address} ${device}`),
    ...desired.filter((address) => !current.includes(address)).map((address) => `address add ${address} ${device}`),
    ...(spec.routes ?? []).map((route) => `route replace ${route} ${device}`),
  ];
};
