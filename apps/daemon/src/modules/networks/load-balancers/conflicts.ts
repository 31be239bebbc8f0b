/**
 * Keeps the names, addresses and node ports of load balancers and VMs distinct. Both sides run these checks after they
 * have read the allocation guard, and write the result with that guard.
 */

import { AppError, NAME_TAKEN } from '@quorate/core/errors/app-error';
import type { LoadBalancerSpec } from '@quorate/core/networks/load-balancer';
import {
  type AddressIndex,
  createAddressIndex,
  findFreeAddress,
  ipv4ToNumber,
  type NetworkPlan,
  requireAvailable,
} from '@quorate/core/networks/network';
import { describeForProject } from '@quorate/core/resources/names';
import { advice, step } from '@quorate/core/steps/advice';
import type { Forward } from '@quorate/core/vms/forward';
import type { VmSpec } from '@quorate/core/vms/vm';
import type { LoadBalancersStore } from '../../resources/definitions/load-balancer';

type Balancers = Pick<LoadBalancersStore['cache'], 'get' | 'find'>;
type Addresses = Pick<AddressIndex, 'getHolders' | 'hasMac'>;
type Cluster = { readonly network: NetworkPlan; readonly vms: readonly VmSpec[]; readonly balancers: Balancers };
type Request = { readonly name: string; readonly project: string; readonly spec: LoadBalancerSpec };

const listTcpPorts = (nics: readonly { readonly forwards: readonly Forward[] }[]): number[] =>
  nics.flatMap(({ forwards }) => forwards.filter(({ protocol }) => protocol === 'tcp').map(({ hostPort }) => hostPort));

export const portInUseError = (port: number, user: string): AppError =>
  new AppError('IN_USE', { message: `port ${port} is already used by ${user}`, hint: 'Choose a different host port.' });

const nameInUseError = (user: string, network: string): AppError =>
  new AppError('IN_USE', {
    message: `${user} already has this name in network ${network}`,
    hint: 'Choose a different name. VMs and load balancers share the DNS names of their network.',
    data: { reason: NAME_TAKEN },
  });

/** Returns an address index that also contains the addresses of load balancers. */
export const withBalancerAddresses = (addresses: Addresses, balancers: Balancers): Addresses => ({
  hasMac: addresses.hasMac,
  getHolders: (network) => {
    const reserved = new Map(
      balancers
        .find('network', network)
        .map(({ name, value }) => [
          ipv4ToNumber(value.address),
          [{ name: `load balancer ${name}`, project: value.project }],
        ]),
    );
    const holders = addresses.getHolders(network);
    return { get: (address) => reserved.get(address) ?? holders?.get(address) };
  },
});

/** Throws `IN_USE` if a load balancer has the VM's name in one of its networks, or publishes a forwarded port. */
export const requireNoBalancerConflict = (
  vm: Pick<VmSpec, 'name' | 'project'>,
  nics: readonly { readonly network: string; readonly forwards: readonly Forward[] }[],
  balancers: Balancers,
): void => {
  const nic = nics.find(({ network }) => network === balancers.get(vm.name)?.value.spec.network);
  if (nic !== undefined) throw nameInUseError(`load balancer ${vm.name}`, nic.network);
  for (const port of listTcpPorts(nics)) {
    const [balancer] = balancers.find('port', String(port));
    if (balancer !== undefined)
      throw portInUseError(port, describeForProject('load balancer', balancer.value, vm.project));
  }
};

/** Throws `IN_USE` if a network has load balancers. */
export const requireNoBalancers = (network: string, balancers: Balancers): void => {
  const names = balancers.find('network', network).map(({ name }) => name);
  if (names.length === 0) return;
  throw new AppError('IN_USE', {
    message: `network ${network} is in use by these load balancers: ${names.slice(0, 10).join(', ')}`,
    hint: advice`Delete each of them with ${step('delete-load-balancer', null, 'NAME')}.`,
  });
};

/** Throws `IN_USE` if a load balancer's name or published port is taken. */
export const requireFreeNameAndPort = ({ name, project, spec }: Request, { vms, balancers }: Cluster): void => {
  if (vms.some((vm) => vm.name === name && vm.nics.some(({ network }) => network.name === spec.network)))
    throw nameInUseError(`VM ${name}`, spec.network);
  if (spec.published === null) return;
  const { port } = spec.published;
  const other = balancers.find('port', String(port)).find((balancer) => balancer.name !== name);
  if (other !== undefined) throw portInUseError(port, describeForProject('load balancer', other.value, project));
  const vm = vms.find(({ nics }) => listTcpPorts(nics).includes(port));
  if (vm !== undefined) throw portInUseError(port, `a port forward of ${describeForProject('VM', vm, project)}`);
};

/**
 * Returns the requested address of a load balancer, or else its current address, or else a free address.
 *
 * @throws AppError `INVALID_INPUT`, `IN_USE` or `QUOTA_EXCEEDED`.
 */
export const planAddress = ({ name, spec }: Request, { network, vms, balancers }: Cluster): string => {
  const current = balancers.get(name)?.value;
  if (current?.spec.network === spec.network && (spec.address ?? current.address) === current.address)
    return current.address;
  const index = createAddressIndex();
  for (const vm of vms) index.add(vm);
  const holders = withBalancerAddresses(index, balancers).getHolders(network.name);
  const findHolder = (address: number) => holders?.get(address)?.[0]?.name;
  if (spec.address !== undefined) requireAvailable(network, spec.address, findHolder);
  // An overlay network always has a subnet.
  return spec.address ?? (findFreeAddress(network, findHolder) as string);
};
