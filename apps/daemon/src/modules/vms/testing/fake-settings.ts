import { type Config, ConfigSchema } from '@quorate/core/config/schema';

/** The HA lease that a replica grants, and the longest one in the cluster. A test can change both at any time. */
export type FakeLease = { grantedSeconds: number; longestSeconds: number; isConfirmed?: boolean };

/** Returns the fields of a service context that follow the cluster settings. */
export const createFakeSettings = (lease: FakeLease) => {
  const defaults = ConfigSchema.parse({});
  const config: Config = {
    ...defaults,
    get node() {
      return { ...defaults.node, lease: lease.grantedSeconds * 1_000 };
    },
  };
  const getLease = () => ({ longestMs: lease.longestSeconds * 1_000, isConfirmed: lease.isConfirmed ?? true });
  return { config, clusterSettings: { subscribe: () => undefined, getLease } };
};
