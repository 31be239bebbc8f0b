/** Checks that the VMs and load balancers of a plan do not request an address, a DNS name or a node port twice. */
import type { FieldPath, ManifestProblem } from '@quorate/core/api/manifests';
import type { Described, PlanContext } from './kind-handler';
import { listChanged, type PlanItem } from './plan-resource';
import { listResulting } from './validate-references';

/** `value` describes what is claimed. Port forwards can share a port, because their VMs can run on different nodes. */
type Claim = { readonly value: string; readonly path: FieldPath; readonly isForward?: boolean };

const listNetworkClaims = (
  name: string,
  { network, address }: { readonly network: string; readonly address?: string | undefined },
  path: FieldPath,
): Claim[] => [
  { value: `the name ${name} in network ${network}`, path: ['metadata', 'name'] },
  ...(address ? [{ value: `the address ${address} in network ${network}`, path: [...path, 'address'] }] : []),
];

const listVmClaims = ({ name, spec }: Described<'VM'>): Claim[] =>
  (spec.nics ?? []).flatMap((nic, index) => [
    ...listNetworkClaims(name, nic, ['spec', 'nics', index]),
    ...(nic.mac ? [{ value: `the MAC address ${nic.mac}`, path: ['spec', 'nics', index, 'mac'] }] : []),
    ...(nic.forwards ?? []).map(({ hostPort, protocol }, position) => ({
      value: `the node port ${hostPort}/${protocol}`,
      path: ['spec', 'nics', index, 'forwards', position, 'hostPort'],
      isForward: true,
    })),
  ]);

const listBalancerClaims = ({ name, spec }: Described<'LoadBalancer'>): Claim[] => [
  ...listNetworkClaims(name, spec, ['spec']),
  ...(spec.published
    ? [{ value: `the node port ${spec.published.port}/tcp`, path: ['spec', 'published', 'port'] }]
    : []),
];

/** Reports the conflicts of changed resources. A message never names the other resource, which may be hidden. */
export const findConflicts = (items: readonly PlanItem[], context: PlanContext): ManifestProblem[] => {
  const changed = [
    ...listChanged(items, 'VM').map((item) => ({ ...item, claims: item.desired ? listVmClaims(item.desired) : [] })),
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
      // Two resources with each type of claim reveal every conflict. Keeping more would make the search quadratic.
      const alike = known.filter(({ isForward }) => isForward === claim.isForward);
      if (alike.length < 2 && alike[0]?.resource !== resource)
        holders.set(claim.value, [...known, { ...claim, resource }]);
    }
  };
  for (const vm of listResulting('VM', items, context)) add(vm, listVmClaims(vm));
  for (const balancer of listResulting('LoadBalancer', items, context)) add(balancer, listBalancerClaims(balancer));
  return changed.flatMap(({ document, desired, claims }) =>
    claims
      .filter(({ value, isForward }) =>
        holders.get(value)?.some((other) => other.resource !== desired && !(isForward && other.isForward)),
      )
      .map(({ value, path }) => ({
        document,
        path,
        code: 'IN_USE',
        message: `another VM or load balancer also uses ${value}`,
      })),
  );
};
