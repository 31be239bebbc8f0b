import type { EtcdClient } from '../api';
import { startTestEtcd, type TestEtcd } from './start-test-etcd';

export type ServiceEtcd = Pick<TestEtcd, 'client' | 'clear' | 'stop'> & {
  /** Creates another client. The caller must close it. */
  readonly connect: () => EtcdClient;
};

/**
 * Starts etcd for a service test, which uses it only as a store. Stop it in `afterAll`.
 *
 * This real etcd runs only with `TEST_REAL_ETCD=1`, as in `npm run test:release`. Otherwise `vitest.config.ts` replaces
 * this file with the simulator's model.
 */
export const startServiceEtcd = (options: { readonly address?: string } = {}): Promise<ServiceEtcd> =>
  startTestEtcd(options);
