/** Brings the copies of the networks in a VM's NICs up to date. See "Records and assigned values" in ../../networks/DESIGN.md. */
import { isDeepStrictEqual } from 'node:util';
import { planDefaultRoute } from '@quorate/core/compute/default-route';
import { isSameNetwork } from '@quorate/core/compute/devices';
import { NetworkConfigSchema } from '@quorate/core/compute/vm';
import type { VmRecord } from '../../definitions/vm';
import type { VmsDeps } from '../state/deps';

/** Returns the record with the current settings of its networks, or `record` itself if they have not changed. */
export const withCurrentNetworks = async (
  deps: { readonly networks: Pick<VmsDeps['networks'], 'places'> },
  record: VmRecord,
  signal: AbortSignal,
): Promise<VmRecord> => {
  const { spec } = record;
  if (spec.nics.length === 0) return record;
  const networks = await deps.networks.places(signal);
  const nics = spec.nics.map((nic) => {
    const current = networks.find((network) => isSameNetwork(network, nic.network));
    return current === undefined ? nic : { ...nic, network: NetworkConfigSchema.parse(current) };
  });
  if (isDeepStrictEqual(nics, spec.nics)) return record;
  return { ...record, spec: { ...spec, nics: planDefaultRoute(nics, [], spec.nics) } };
};
