/** The spec of a load balancer, and the resolution of its label selector to backends. */
import * as z from 'zod';
import { compileSelector, isSatisfiable, LabelSelectorSchema } from '../resources/label-selector';
import type { Metadata } from '../resources/metadata';
import { parseRangeList } from '../text/range-list';
import { FullNameSchema, type VmNic, type VmSpec } from '../vms/vm';
import { BackendCheckSchema, type ResolvedBalancer } from './network-state';

const PortSchema = z.number().int().min(1).max(65_535);

const SourceRangeSchema = z.preprocess(
  (value: string) => (z.ipv4().safeParse(value).success ? `${value}/32` : value),
  z.cidrv4('must be an IPv4 address or range, such as 192.0.2.0/24'),
);

export const LoadBalancerSpecSchema = z.strictObject({
  network: FullNameSchema.default('default').describe('Overlay network of the load balancer and its backends.'),
  address: z.ipv4().optional().describe('Address inside the network. By default, a free address is assigned.'),
  port: PortSchema.describe('TCP port inside the network.'),
  selector: LabelSelectorSchema.refine((text) => text.trim() !== '', 'must not be empty, for example app=web')
    .refine(isSatisfiable, 'must not have terms that contradict each other')
    .describe('Label selector for the backend VMs, such as `app=web`.'),
  targetPort: PortSchema.optional().describe('TCP port of the backends. Default: `port`.'),
  healthCheck: BackendCheckSchema.prefault({}),
  proxyProtocol: z
    .boolean()
    .optional()
    .describe("Send the client's address in a PROXY protocol v2 header, which the backends must expect."),
  published: z
    .strictObject({
      port: PortSchema.describe('TCP port on every node and on the virtual IP.'),
      allowedSources: z
        .array(SourceRangeSchema)
        .max(64)
        .prefault([])
        .describe('Ranges of the clients that may connect. An empty list allows all clients.'),
    })
    .nullable()
    .prefault(null)
    .describe('Makes the load balancer reachable from outside the network.'),
});
export type LoadBalancerSpec = z.output<typeof LoadBalancerSpecSchema>;

export const BackendHealthSchema = z.enum(['up', 'down', 'unknown']);

/** What one node reports about a load balancer. `error` is the reason why the node does not listen on a port. */
export const BalancerReportSchema = z.object({
  id: z.string().max(128),
  error: z.string().max(500).nullable(),
  backends: z
    .array(z.object({ address: z.ipv4(), port: PortSchema, health: BackendHealthSchema, detail: z.string().max(100) }))
    .max(10_000),
});
export type BalancerReport = z.infer<typeof BalancerReportSchema>;

/** A load balancer as the watch cache holds it. `owner` is the node that serves `address`. */
export type BalancerResource = {
  readonly name: string;
  readonly metadata: Pick<Metadata, 'project'>;
  readonly value: {
    readonly id: string;
    readonly spec: LoadBalancerSpec;
    readonly address: string;
    readonly owner: string | null;
  };
};
/** A VM as the watch cache holds it. */
export type BackendVm = {
  readonly name: string;
  readonly metadata: Pick<Metadata, 'labels' | 'project'>;
  readonly value: {
    readonly node: string;
    readonly spec: Pick<VmSpec, 'isolated'> & { readonly nics: readonly VmNic[] };
  };
};

/**
 * Lists the VMs of the same project that match the selector, each with its first address in the network. Stopped VMs
 * are included, so that health checks alone decide where connections go, even while the control plane is down. Isolated
 * VMs are not included.
 */
export const listBackends = (balancer: BalancerResource, vms: readonly BackendVm[]) =>
  listSelected(balancer, vms, false);

/** Lists the VMs that would be backends if they were not isolated. */
export const listIsolatedBackends = (balancer: BalancerResource, vms: readonly BackendVm[]) =>
  listSelected(balancer, vms, true);

/** Sorts the VMs that a selector matches into those that would be backends, and the others with the reason. */
export const planBackends = (selection: Selection, vms: readonly BackendVm[]) => {
  const matching = listMatching(selection, vms);
  const backends = matching.filter(({ address, isIsolated }) => address && !isIsolated);
  const skipped = matching
    .filter((vm) => !backends.includes(vm))
    .map(({ vm, address }) => ({ vm, reason: address ? 'isolated' : `not in network ${selection.network}` }));
  return { backends: backends.map(({ vm }) => vm), skipped };
};

type Selection = Pick<LoadBalancerSpec, 'network' | 'selector'> & Pick<Metadata, 'project'>;

const listMatching = ({ project, network, selector }: Selection, vms: readonly BackendVm[]) => {
  const matches = compileSelector(selector);
  return vms
    .filter(({ metadata }) => metadata.project === project && matches(metadata.labels))
    .map(({ name, value: { node, spec } }) => ({
      vm: name,
      node,
      address: spec.nics.find((nic) => nic.network.name === network)?.address,
      isIsolated: spec.isolated ?? false,
    }));
};

const listSelected = ({ metadata, value: { spec } }: BalancerResource, vms: readonly BackendVm[], isolated: boolean) =>
  listMatching({ ...spec, project: metadata.project }, vms).flatMap(({ vm, node, address, isIsolated }) =>
    address && isIsolated === isolated ? [{ vm, node, address, port: spec.targetPort ?? spec.port }] : [],
  );

/**
 * Returns the VM that has the load balancer's address, which can happen only after a cluster restore. Nodes do not
 * serve such a load balancer, because it would take the VM's traffic.
 */
export const findAddressHolder = (
  { value: { spec, address } }: BalancerResource,
  vms: readonly BackendVm[],
): BackendVm | undefined =>
  vms.find(({ value }) => value.spec.nics.some((nic) => nic.address === address && nic.network.name === spec.network));

type ResolveInput = {
  readonly vms: readonly BackendVm[];
  readonly getNodeIndex: (node: string) => number | undefined;
  readonly virtualIps: readonly string[];
};

/** Converts a load balancer to the form that nodes receive. */
export const resolveBalancer = (balancer: BalancerResource, input: ResolveInput): ResolvedBalancer => {
  const { id, spec, address, owner } = balancer.value;
  const virtualIps = input.virtualIps.filter((ip) => z.ipv4().safeParse(ip).success);
  return {
    id,
    name: balancer.name,
    address,
    port: spec.port,
    ownerIndex: owner === null ? null : (input.getNodeIndex(owner) ?? null),
    backends: listBackends(balancer, input.vms).map(({ node: _, ...backend }) => backend),
    healthCheck: spec.healthCheck,
    ...(spec.proxyProtocol && { proxyProtocol: true }),
    published: spec.published && { ...spec.published, virtualIps },
  };
};

/** Returns true if a list such as `80,20000-29999` includes the port. */
export const isPortInRanges = (port: number, ranges: string): boolean =>
  parseRangeList(ranges).some(({ first, last }) => port >= first && port <= last);
