/** Checks that the VMs and load balancers of a plan do not request an address, a DNS name or a node port twice. */
import type { FieldPath, ManifestProblem } from '@quorate/core/api/manifests';
import { listFloatingAddresses } from '@quorate/core/vms/allowed-addresses';
import type { Described, PlanContext } from './kind-handler';
import { findSpec } from './kinds/references';
import { listChanged, type PlanItem } from './plan-resource';
import { listResulting } from './validate-references';

/**
 * `value` describes what is claimed. Claims with the same `group` do not conflict with each other: port forwards, whose
 * VMs can run on different nodes, and the floating addresses of one project.
 */
type Claim = { readonly value: string; readonly path: FieldPath; readonly group?: string };

const listNetworkClaims = (
  name: string,
  { network, address }: { readonly network: string; readonly address?: string | undefined },
  path: FieldPath,
): Claim[] => [
  { value: `the name ${name} in network ${network}`, path: ['metadata', 'name'] },
  ...(address ? [{ value: `the address ${address} in network ${network}`, path: [...path, 'address'] }] : []),
];

const listVmClaims = ({ name, project, spec }: Described<'VM'>, context: PlanContext): Claim[] =>
  (spec.nics ?? []).flatMap((nic, index) => [
    ...listNetworkClaims(name, nic, ['spec', 'nics', index]),
    ...listFloatingAddresses({ ...nic, network: findSpec(context, 'Network', nic.network) ?? {} }).map((address) => ({
      value: `the address ${address} in network ${nic.network}`,
      path: ['spec', 'nics', index, 'allowedAddresses'],
      group: project,
    })),
    ...(nic.mac ? [{ value: `the MAC address ${nic.mac}`, path: ['spec', 'nics', index, 'mac'] }] : []),
    ...(nic.forwards ?? []).map(({ hostPort, protocol }, position) => ({
      value: `the host port ${hostPort}/${protocol}`,
      path: ['spec', 'nics', index, 'forwards', position, 'hostPort'],
      group: 'forwards',
    })),
  ]);

const listBalancerClaims = ({ name, spec }: Described<'LoadBalancer'>): Claim[] => [
  ...listNetworkClaims(name, spec, ['spec']),
  ...(spec.published
    ? [{ value: `the host port ${spec.published.port}/tcp`, path: ['spec', 'published', 'port'] }]
    : []),
];

/** Reports the conflicts of changed resources. A message never names the other resource, which may be hidden. */
export const findConflicts = (items: readonly PlanItem[], context: PlanContext): ManifestProblem[] => {
  const changed = [
    ...listChanged(items, 'VM').map((item) => ({
      ...item,
      claims: item.desired ? listVmClaims(item.desired, context) : [],
    })),
    ...listChanged(items, 'LoadBalancer').map((item) => ({
      ...item,
      claims: item.desired ? listBalancerClaims(item.desired) : [],
    })),
  ];
  if (changed.length === 0) return [];
  const holders = new Map<string, (Claim & { readonly resource: object })[]>();
  const add = (resource: object, claims: readonly Claim[]): void => {
    for (const claim of claims) {
      const known = holders.get(claim.value) ?? [];
      // Two owners with each type of claim reveal every conflict. Keeping more would make the search quadratic.
      const alike = known.filter(({ group }) => (group === undefined) === (claim.group === undefined));
      if (alike.length < 2 && (alike[0]?.group ?? alike[0]?.resource) !== (claim.group ?? resource))
        holders.set(claim.value, [...known, { ...claim, resource }]);
    }
  };
  for (const vm of listResulting('VM', items, context)) add(vm, listVmClaims(vm, context));
  for (const balancer of listResulting('LoadBalancer', items, context)) add(balancer, listBalancerClaims(balancer));
  return changed.flatMap(({ document, desired, claims }) =>
    claims
      .filter(({ value, group }) =>
        holders
          .get(value)
          ?.some((other) => other.resource !== desired && (group === undefined || group !== other.group)),
      )
      .map(({ value, path }) => ({
        document,
        path,
        code: 'IN_USE',
        message: `another VM or load balancer also uses ${value}`,
      })),
  );
};
