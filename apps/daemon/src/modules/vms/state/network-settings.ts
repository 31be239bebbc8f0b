/** Brings the copies of the networks in a VM's NICs up to date. See "Records and assigned values" in ../../networks/DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { planDefaultRoute } from '@quorate/core/networks/default-route';
import type { NetworkPlan } from '@quorate/core/networks/network';
import { isSameNetwork } from '@quorate/core/placement/devices';
import { NetworkConfigSchema } from '@quorate/core/vms/vm';
import type { VmRecord } from '../../resources/definitions/vm';
import type { VmsDeps } from './deps';

/** Returns the record with the current settings of its networks, or `record` itself if they have not changed. */
export const withCurrentNetworks = async (
  deps: { readonly networks: Pick<VmsDeps['networks'], 'places'> },
  record: VmRecord,
  signal: AbortSignal,
): Promise<VmRecord> =>
  record.spec.nics.length === 0 ? record : withNetworks(record, await deps.networks.places(signal));

/** Like `withCurrentNetworks`, for a caller that has already read all networks. */
export const withNetworks = (record: VmRecord, networks: readonly NetworkPlan[]): VmRecord => {
  const { spec } = record;
  const nics = spec.nics.map((nic) => {
    const current = networks.find((network) => isSameNetwork(network, nic.network));
    return current === undefined ? nic : { ...nic, network: NetworkConfigSchema.parse(current) };
  });
  if (isDeepStrictEqual(nics, spec.nics)) return record;
  return { ...record, spec: { ...spec, nics: planDefaultRoute(nics, [], spec.nics) } };
};
