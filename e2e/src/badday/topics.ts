import type { Topic } from './bad-day';
import { addresses } from './days/addresses';
import { clocks } from './days/clocks';
import { disks } from './days/disks';
import { etcdVersions } from './days/etcd-versions';
import { generations } from './days/generations';
import { pages } from './days/pages';
import { processes } from './days/processes';
import { systemd } from './days/systemd';
import { upgrades } from './days/upgrades';

/** In the order in which they are played and listed. */
export const TOPICS: readonly Topic[] = [
  processes,
  generations,
  addresses,
  clocks,
  disks,
  pages,
  etcdVersions,
  upgrades,
  systemd,
];
