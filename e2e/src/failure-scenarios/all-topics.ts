import type { Topic } from './scenario';
import { addresses } from './topics/addresses';
import { administration } from './topics/administration';
import { clocks } from './topics/clocks';
import { disks } from './topics/disks';
import { etcdVersions } from './topics/etcd-versions';
import { generations } from './topics/generations';
import { processes } from './topics/processes';
import { systemd } from './topics/systemd';
import { upgrades } from './topics/upgrades';

/** All failure scenario topics, in the order in which the documentation lists them. */
export const TOPICS: readonly Topic[] = [
  processes,
  generations,
  addresses,
  clocks,
  disks,
  administration,
  etcdVersions,
  upgrades,
  systemd,
];
