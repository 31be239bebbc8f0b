'use client';

import type { SafetyReport } from '@quorate/core/api/safety';
import { RECENT_BACKUP_DAYS } from '@quorate/core/safety/backup-gap';
import { BACKUP_GAPS } from '@quorate/core/safety/describe-safety';
import { LINK_CLASSES, VmLink, vmPagePath } from '../../components/compute-components';
import { PageLink } from '../../components/page-link';
import { useSafety } from '../../lib/compute-queries';
import { formatCount } from '../../lib/format';
import { Panel } from '../../ui/panel';
import { Skeleton } from '../../ui/skeleton';
import { StatusLabel } from '../../ui/status-label';

const MAX_LISTED_VMS = 4;

/** Lists the VMs that have no recent verified backup, each with a link to its backups. */
export const BackupGapsPanel = () => {
  const { query, report } = useSafety();
  const hasGaps = report !== null && report.vms.withoutBackup > 0;
  const viewAll = (
    <PageLink
      href={`/backups?tab=policies${hasGaps ? '&without=verified-backup' : ''}`}
      className="text-xs text-soft underline decoration-field underline-offset-4 hover:text-ink"
    >
      Coverage
    </PageLink>
  );
  return (
    <Panel title="VM backups" actions={viewAll} flush>
      {report !== null && <BackupGaps report={report} />}
      {report === null && query.isLoading && <Skeleton className="m-4 h-32" />}
      {report === null && !query.isLoading && <p className="p-4 text-soft">The state of the VM backups is unknown.</p>}
    </Panel>
  );
};

const BackupGaps = ({ report: { vms, backupGaps } }: { readonly report: SafetyReport }) => {
  if (vms.total === 0) return <p className="p-4 text-soft">There are no VMs to back up.</p>;
  const listed = backupGaps.slice(0, MAX_LISTED_VMS);
  const lacksPolicy = backupGaps.some(({ policies, schedules }) => policies.length + schedules.length === 0);
  return (
    <>
      <p className="flex flex-wrap items-center gap-x-1.5 px-4 py-2.5 text-soft">
        <StatusLabel tone={vms.withoutBackup === 0 ? 'ok' : 'neutral'}>
          {formatCount(vms.total - vms.withoutBackup)} of {formatCount(vms.total)}
        </StatusLabel>{' '}
        verified in the last {RECENT_BACKUP_DAYS} days, or exempt
      </p>
      {listed.length > 0 && (
        <ul aria-label="VMs without a recent verified backup" className="divide-y divide-line border-t border-line">
          {listed.map(({ name, gap }) => (
            <li key={name} aria-label={name} className="flex flex-wrap items-center gap-x-3 px-4 py-2">
              <VmLink name={name} />
              <span className="grow text-xs text-soft">{gap && BACKUP_GAPS[gap]}</span>
              <PageLink href={vmPagePath(name, 'backups')} className={`text-xs leading-6 ${LINK_CLASSES}`}>
                {gap === 'unverified' ? 'Verify' : 'Back up'}
                <span className="sr-only"> {name}</span>
              </PageLink>
            </li>
          ))}
        </ul>
      )}
      {(lacksPolicy || vms.withoutBackup > listed.length) && (
        <p className="flex flex-wrap justify-between gap-x-3 border-t border-line px-4 py-2 text-xs leading-6 text-soft">
          {vms.withoutBackup > listed.length && <span>and {formatCount(vms.withoutBackup - listed.length)} more</span>}
          {lacksPolicy && (
            <PageLink href="/backups?tab=policies&new=1" className={LINK_CLASSES}>
              Create a backup policy
            </PageLink>
          )}
        </p>
      )}
    </>
  );
};
