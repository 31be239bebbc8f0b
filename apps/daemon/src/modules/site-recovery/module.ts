/** The entry point of the site recovery module, which rebuilds a lost site from its backups. See DESIGN.md. */
import type { ContextOf } from '../../platform/context';
import type { SnapshotService } from '../cluster-backups/snapshots/service';
import type { DataModule } from '../data/module';
import type { HostsModule } from '../hosts/module';
import type { JobQueue } from '../jobs/service';
import type { NodesModule } from '../nodes/module';
import type { PublishProblems } from '../resources/definitions/problems';
import type { StorageModule } from '../storage/module';
import type { VmBackupsModule } from '../vm-backups/module';
import type { VmsModule } from '../vms/module';
import { startSiteService } from './service';

type SiteRecoveryDeps = {
  readonly data: DataModule;
  readonly hosts: HostsModule;
  readonly nodes: NodesModule;
  readonly publishProblems: PublishProblems;
  readonly queue: JobQueue;
  readonly snapshots: SnapshotService;
  readonly storage: StorageModule;
  readonly vmBackups: VmBackupsModule;
  readonly vms: VmsModule;
};

export const startSiteRecoveryModule = (context: ContextOf<typeof startSiteService>, deps: SiteRecoveryDeps) => {
  const { vms } = deps;
  const site = startSiteService(context, {
    links: deps.vmBackups.trustedLinks,
    nodes: deps.nodes.all,
    removeNode: deps.hosts.removeLostNode,
    confirmSiteOff: vms.services.ha.confirmSiteOff,
    files: deps.data.files.internalApi,
    pools: deps.storage.pools,
    vms: { ...vms.lostVms, restore: vms.services.vms.restore },
    policy: deps.snapshots.vmBackupSettings,
    queue: deps.queue,
    reportMissing: (missing) => deps.publishProblems({ SITE_BACKUP_INCOMPLETE: missing }),
  });
  return { jobKinds: site.kinds, services: { site: site.api } };
};
