import { getLocalName } from '@quorate/core/resources/names';
import { loadBalancerResource } from '../../resources/definitions/load-balancer';
import { describeMetadata, fieldError, type KindHandler } from '../kind-handler';
import { atField, findSpec, referTo, toFullNetworkName } from './references';
import { createStandardHandler } from './standard';
import { PRIORITY, requireUsableAddress } from './vm-nics';

const NETWORK_PATH = ['spec', 'network'];

export const loadBalancerHandler: KindHandler<'LoadBalancer'> = {
  ...createStandardHandler(loadBalancerResource),
  uses: ['Network', 'VM'],
  // The assigned address counts as requested, so that an export keeps it and a plan finds conflicts with it.
  list: async ({ resources, signal }) =>
    (await resources.of(loadBalancerResource).read(signal)).all().map((balancer) => ({
      ...describeMetadata(balancer),
      spec: { ...balancer.value.spec, address: balancer.value.address },
    })),
  resolve: ({ project, spec, current }, context) => {
    const network = atField(NETWORK_PATH, () => toFullNetworkName(spec.network, project, context));
    if (findSpec(context, 'Network', network)?.type === 'bridge')
      throw fieldError(NETWORK_PATH, 'must be an overlay network');
    requireUsableAddress({ ...spec, network }, ['spec'], context);
    const keptAddress = current?.spec.network === network ? current.spec.address : undefined;
    return { ...spec, network, address: spec.address ?? keptAddress };
  },
  toExport: ({ spec }) => ({ ...spec, network: getLocalName(spec.network) }),

  getPriority: ({ spec, current }) => {
    if (current !== undefined) return PRIORITY.update;
    return spec.address === undefined ? PRIORITY.fixedPort : PRIORITY.fixedAddress;
  },
  references: ({ spec }) => referTo('Network', spec.network, NETWORK_PATH),
};
