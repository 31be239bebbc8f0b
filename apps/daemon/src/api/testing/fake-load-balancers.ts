import { loadBalancerKind } from '@quorate/core/api/load-balancers';
import type { LoadBalancerSpec } from '@quorate/core/networks/load-balancer';
import type { Description } from '../../modules/resources/api/service';
import type { ApiServices } from '../../platform/rpc/services';
import { buildResource, createFakeResources } from './fake-resources';

const describe = ({ spec }: { readonly spec: LoadBalancerSpec }): Required<Description<typeof loadBalancerKind>> => {
  const port = spec.targetPort ?? spec.port;
  return {
    spec,
    status: {
      address: spec.address ?? '10.92.0.10',
      node: 'quorate-0',
      state: 'degraded',
      message: 'Backends down: 1 of 2.',
      backends: [
        { vm: 'web', node: 'quorate-0', address: '10.92.0.3', port, health: 'up', detail: '' },
        { vm: 'web-2', node: 'quorate-1', address: '10.92.0.4', port, health: 'down', detail: 'Connection failed' },
      ],
      endpoints: spec.published === null ? [] : [10, 11, 12].map((host) => `192.0.2.${host}:${spec.published?.port}`),
    },
  };
};

/** Creates an in-memory load balancer service. `hasSampleData` adds the load balancer `shop`. */
export const fakeLoadBalancers = (hasSampleData = false): ApiServices['loadBalancers'] => {
  const published = { port: 30_080, allowedSources: ['192.0.2.0/24'] };
  const spec = loadBalancerKind.spec.parse({ port: 80, selector: 'app=web', published });
  const shop = buildResource(loadBalancerKind, { name: 'shop', createdBy: 'ada' }, describe({ spec }));
  return createFakeResources(loadBalancerKind, { initial: hasSampleData ? [shop] : [], describe }).service;
};
