/** Reads the JSON output of iproute2. Unknown attributes are kept, so that `unsupported.ts` can name them. */
import { toHostCidr } from '@quorate/core/text/ip-ranges';
import * as z from 'zod';
import type { runTool } from './tools';

const AttributesSchema = z.record(z.string(), z.unknown());
export type Attributes = z.infer<typeof AttributesSchema>;

const IpLinkSchema = z.object({
  ifindex: z.number(),
  ifname: z.string(),
  flags: z.array(z.string()),
  mtu: z.number(),
  max_mtu: z.number().optional(),
  link_type: z.string().optional(),
  address: z.string().default(''),
  /** Present only if it differs from `address`. */
  permaddr: z.string().optional(),
  master: z.string().optional(),
  link: z.string().nullish(),
  linkinfo: z
    .object({
      info_kind: z.string().optional(),
      info_data: AttributesSchema.optional(),
      info_slave_kind: z.string().optional(),
      info_slave_data: AttributesSchema.optional(),
    })
    .default({}),
  addr_info: z.array(
    z.looseObject({
      local: z.string().default(''),
      /** The peer of a point-to-point address. `prefixlen` then belongs to the peer. */
      address: z.string().optional(),
      prefixlen: z.number().default(0),
      scope: z.string().optional(),
      dynamic: z.boolean().default(false),
      temporary: z.boolean().default(false),
    }),
  ),
});
export type IpLink = z.infer<typeof IpLinkSchema>;

const NextHopSchema = z.looseObject({
  dev: z.string().optional(),
  gateway: z.string().optional(),
  /** A gateway of the other IP version. */
  via: z.object({ host: z.string() }).optional(),
});
const IpRouteSchema = NextHopSchema.extend({
  dst: z.string(),
  type: z.string().default('unicast'),
  table: z.string().default('main'),
  protocol: z.string().default('boot'),
  metric: z.number().optional(),
  nexthops: z.array(NextHopSchema).optional(),
});
const BridgePortSchema = z.object({
  ifname: z.string(),
  vlans: z
    .array(z.object({ vlan: z.number(), vlanEnd: z.number().optional(), flags: z.array(z.string()).default([]) }))
    .default([]),
});

export type KernelState = Awaited<ReturnType<typeof readKernelState>>;

export const isVlanAware = (link: IpLink | undefined): boolean => link?.linkinfo.info_data?.['vlan_filtering'] === 1;

/** `routes` has the routes of all tables, with one entry for each next hop. */
export const readKernelState = async (run: typeof runTool) => {
  const read = async <S extends z.ZodType>(schema: S, tool: string, ...args: readonly string[]) =>
    z.array(schema).parse(JSON.parse((await run(tool, '-json', ...args)) || '[]'));
  const readRoutes = async (family: '-4' | '-6', defaultRoute: string) =>
    (await read(IpRouteSchema, 'ip', family, 'route', 'show', 'table', 'all')).flatMap(({ nexthops, ...route }) => {
      const subnet = route.dst.includes('/') ? route.dst : toHostCidr(route.dst);
      // The kernel itself merges IPv6 routes that differ only in their gateway.
      const multipath = nexthops !== undefined && family === '-4';
      const to = route.dst === 'default' ? defaultRoute : subnet;
      return (nexthops ?? [route]).map((hop) => {
        const attributes: Attributes = { ...route, ...hop, multipath };
        const { type, table, protocol, metric } = route;
        return { to, dev: hop.dev, via: hop.gateway ?? hop.via?.host, type, table, protocol, metric, attributes };
      });
    });
  // A kernel can lack IPv6 or policy routing.
  const [links, routes4, routes6, rules4, rules6] = await Promise.all([
    read(IpLinkSchema, 'ip', '-details', 'address', 'show'),
    readRoutes('-4', '0.0.0.0/0'),
    readRoutes('-6', '::/0').catch(() => []),
    read(AttributesSchema, 'ip', '-4', 'rule').catch(() => []),
    read(AttributesSchema, 'ip', '-6', 'rule').catch(() => []),
  ]);
  const bridgePorts = links.some(isVlanAware) ? await read(BridgePortSchema, 'bridge', '-compressvlans', 'vlan') : [];
  return { links, routes: [...routes4, ...routes6], rules: [...rules4, ...rules6], bridgePorts };
};
