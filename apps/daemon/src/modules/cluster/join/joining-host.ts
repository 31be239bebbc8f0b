import type { Timers } from '@quorate/core/cluster/timers';
import type { Versions } from '@quorate/core/join/wire';
import type { InstallPaths } from './install';

/** The local settings of a host that joins a cluster: its paths, member name, addresses, versions and etcd timers. */
export type JoiningHost = {
  readonly paths: InstallPaths;
  readonly name: string;
  readonly urls: {
    readonly peer: string;
    readonly listenPeer: string;
    readonly replica: string;
    readonly public: string | null;
  };
  /** The address on which the replica listener will listen. */
  readonly replicaAddress: { readonly host: string; readonly port: number };
  readonly clusterToken: string;
  readonly versions: Versions;
  readonly timers: Timers;
};
