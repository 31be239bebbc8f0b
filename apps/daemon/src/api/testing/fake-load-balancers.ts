import type { CreateLoadBalancerInput, LoadBalancer } from '@quorate/core/api/load-balancers';
import { LoadBalancerSpecSchema } from '@quorate/core/compute/load-balancer';
import { AppError } from '@quorate/core/errors/app-error';
import type { ApiServices } from '../../platform/rpc/services';

const buildLoadBalancer = ({ name, spec, labels = {}, description = '' }: CreateLoadBalancerInput): LoadBalancer => {
  const port = spec.targetPort ?? spec.port;
  return {
    name,
    labels,
    description,
    resourceVersion: '1',
    spec,
    address: spec.address ?? '10.92.0.10',
    node: 'quorate-0',
    state: 'degraded',
    message: 'Backends down: 1 of 2.',
    backends: [
      { vm: 'web', node: 'quorate-0', address: '10.92.0.3', port, health: 'up', detail: '' },
      { vm: 'web-2', node: 'quorate-1', address: '10.92.0.4', port, health: 'down', detail: 'Connection failed' },
    ],
    endpoints: spec.published === null ? [] : [10, 11, 12].map((host) => `192.0.2.${host}:${spec.published?.port}`),
    createdAt: new Date().toISOString(),
    createdBy: 'ada',
  };
};

/** Creates an in-memory load balancer service. `hasSampleData` adds the load balancer `shop`. */
export const fakeLoadBalancers = (hasSampleData = false): ApiServices['loadBalancers'] => {
  const balancers = new Map<string, LoadBalancer>();
  const save = (input: CreateLoadBalancerInput): LoadBalancer => {
    const balancer = buildLoadBalancer(input);
    balancers.set(input.name, balancer);
    return balancer;
  };
  const get = async (name: string): Promise<LoadBalancer> => {
    const balancer = balancers.get(name);
    if (balancer === undefined) throw new AppError('NOT_FOUND', { message: `load balancer ${name} does not exist` });
    return balancer;
  };
  const sample = { port: 80, selector: 'app=web', published: { port: 30_080, allowedSources: ['192.0.2.0/24'] } };
  if (hasSampleData) save({ name: 'shop', spec: LoadBalancerSpecSchema.parse(sample) });
  return {
    get,
    list: async () => [...balancers.values()],
    create: async (input) => {
      if (balancers.has(input.name))
        throw new AppError('IN_USE', { message: `load balancer ${input.name} already exists` });
      return save(input);
    },
    update: async (input) => save({ ...(await get(input.name)), ...input }),
    remove: async ({ name }) => {
      balancers.delete((await get(name)).name);
      return { name };
    },
  };
};
