import assert from 'node:assert/strict';
import { startCluster } from '../cluster/cluster';
import { untilTask } from '../cluster/tasks';
import { installVms } from '../cluster/vms';
import { cephClusters } from '../models/ceph/cluster';
import { installHostService } from '../models/host-service/install';
import { MINUTE, scenario, until } from '../scenario';
import { violate } from '../timeline';
import { watch, watchHostSafety } from '../workloads/host-safety';
import { publishKernel, startUpdate, untilInService } from '../workloads/host-updates';
import { enableStorage, listSpareDisks, untilStorageIsHealthy } from '../workloads/storage';

scenario('replicated storage stays available while a disk is replaced and all hosts are updated', async () => {
  const cluster = await startCluster({ install: [installVms, installHostService] });
  watchHostSafety(cluster);
  await enableStorage(cluster);
  watch(() => [...cephClusters.values()].every((ceph) => ceph.isAvailable()) || violate('data is unavailable'));
  await assert.rejects(cluster.api.storage.removeDisk.mutate({ osd: 0 }), /three copies require three hosts/);
  const disks = (await listSpareDisks(cluster)).slice(0, 1);
  await cluster.api.storage.addDisks.mutate({ disks, replaces: 0, acceptWarnings: true });
  await until('the disk is removed', () => [...cephClusters.values()][0]?.osds[0]?.id === 1, 5 * MINUTE);
  await untilStorageIsHealthy(cluster);
  publishKernel(cluster);
  await startUpdate(cluster);
  await untilTask(cluster, { id: 'host.update', state: 'succeeded' }, 10 * MINUTE);
  await untilInService(cluster);
});
