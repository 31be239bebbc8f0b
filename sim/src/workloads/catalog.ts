import { access } from './access';
import { cephVms } from './ceph-vms';
import { clusterShutdown } from './cluster-shutdown';
import { haVms } from './ha-vms';
import { hostUpdates } from './host-updates';
import { jobs } from './jobs';
import { keys } from './keys';
import { membership } from './membership';
import { migrations } from './migrations';
import { recovery } from './recovery';
import { restore } from './restore';
import { rotation } from './rotation';
import { storage } from './storage';
import { vmOperations } from './vm-operations';
import type { Workload } from './workload';

/** The workloads of every random run. */
export const EVERYDAY: readonly Workload[] = [keys, jobs, access, haVms];

/** What an administrator does in addition. Consecutive seeds take these entries in turn. */
export const ADMINISTRATION: readonly (readonly Workload[])[] = [
  [],
  [membership],
  [rotation],
  [restore, migrations],
  [recovery],
  [vmOperations],
  [migrations],
  [hostUpdates],
  [clusterShutdown],
  [storage],
  [cephVms],
  [cephVms, restore],
];
