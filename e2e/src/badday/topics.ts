import { addresses } from './days/addresses';
import { administration } from './days/administration';
import { clocks } from './days/clocks';
import { disks } from './days/disks';
import { etcdVersions } from './days/etcd-versions';
import { generations } from './days/generations';
import { processes } from './days/processes';
import { systemd } from './days/systemd';
import { upgrades } from './days/upgrades';
import type { Topic } from './scenario';

/** All failure scenario topics, in the order in which `npm run badday` runs them and the documentation lists them. */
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
