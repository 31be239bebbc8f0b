import type { HealthCheckCode } from '@quorate/core/health/codes';
import { healthCheckDocumentationLinks } from '@quorate/core/health/documentation-links';
import type { HealthCheck } from '@quorate/core/health/health-check';
import { useState } from 'react';
import { DocumentLink } from '../../components/document-link';
import { TextWithTimes } from '../../components/text-with-times';
import { navigate } from '../../lib/navigate';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { StatusLabel } from '../../ui/status-label';
import { TONE_STYLES } from '../../ui/tone';
import { canDismiss, useDismissed } from './dismissed';
import { severityVerdicts } from './severity';

const severityOrder = { critical: 0, warning: 1, info: 2 } as const;

/** For each health check that can be fixed in the dashboard, the button that leads to the right page. */
const FIX_LINKS: Partial<Record<HealthCheckCode, { readonly label: string; readonly href: string }>> = {
  LEARNER_STALLED: { label: 'View replicas', href: '/replicas' },
  LEARNER_DANGLING: { label: 'View replicas', href: '/replicas' },
  REJOIN_WAITING: { label: 'Review request', href: '/replicas' },
  HOST_DOWN: { label: 'View hosts', href: '/hosts' },
  NODE_NOT_READY: { label: 'View nodes', href: '/hosts' },
  VM_FAILED: { label: 'View VMs', href: '/vms' },
  VM_RESTORE_STALLED: { label: 'View VMs', href: '/vms' },
  VM_CHANGE_FAILING: { label: 'View VMs', href: '/vms' },
  VM_HA_RESTART_FAILED: { label: 'View VMs', href: '/vms' },
  VM_HA_CAPACITY_LOW: { label: 'View nodes', href: '/hosts' },
  NODE_KVM_UNAVAILABLE: { label: 'View nodes', href: '/hosts' },
  VM_UNMANAGED: { label: 'View nodes', href: '/hosts' },
  HOST_OPERATION_FAILED: { label: 'View hosts', href: '/hosts' },
  HOST_DISK_FAILING: { label: 'View hosts', href: '/hosts' },
  HOST_DEVICE_MISSING: { label: 'View hosts', href: '/hosts' },
  HOST_MIRROR_DEGRADED: { label: 'View hosts', href: '/hosts' },
  HOST_CLUSTER_SHUTDOWN: { label: 'View progress', href: '/hosts' },
  HOST_NETWORK_DEGRADED: { label: 'View hosts', href: '/hosts' },
  HOST_REPLACEMENT_UNFINISHED: { label: 'View hosts', href: '/hosts' },
  HOST_SERVICE_FAILED: { label: 'View hosts', href: '/hosts' },
  HA_SUSPENDED: { label: 'View hosts', href: '/hosts' },
  HA_NODE_NOT_REARMED: { label: 'View hosts', href: '/hosts' },
  NODE_WATCHDOG_FAILED: { label: 'View nodes', href: '/hosts' },
  NETWORK_PEER_UNREACHABLE: { label: 'View networks', href: '/networks' },
  NETWORK_PATH_MTU_LOW: { label: 'View networks', href: '/networks' },
  NETWORK_OUTBOUND_BLOCKED: { label: 'View nodes', href: '/hosts' },
  NETWORK_APPLY_FAILED: { label: 'View networks', href: '/networks' },
  NETWORK_SERVICE_FAILED: { label: 'View nodes', href: '/hosts' },
  NETWORK_FALLBACK: { label: 'View nodes', href: '/hosts' },
  NETWORK_RANGE_CONFLICT: { label: 'View networks', href: '/networks' },
  NETWORK_PROXY_CONFLICT: { label: 'View networks', href: '/networks' },
  VM_NETWORK_RESTART_NEEDED: { label: 'View networks', href: '/networks' },
  STORAGE_NOT_RESPONDING: { label: 'View storage', href: '/storage' },
  STORAGE_DATA_UNAVAILABLE: { label: 'View storage', href: '/storage' },
  STORAGE_DEGRADED: { label: 'View storage', href: '/storage' },
  STORAGE_MONITOR_DOWN: { label: 'View storage', href: '/storage' },
  STORAGE_DISK_DOWN: { label: 'View storage', href: '/storage' },
  STORAGE_NEARLY_FULL: { label: 'View storage', href: '/storage' },
  STORAGE_FULL: { label: 'View storage', href: '/storage' },
  STORAGE_LOST: { label: 'View storage', href: '/storage' },
  STORAGE_DETACHED: { label: 'View storage', href: '/storage' },
  STORAGE_RESERVE_RELEASED: { label: 'View storage', href: '/storage' },
  STORAGE_RELEASE_UNSUPPORTED: { label: 'View storage', href: '/storage' },
  STORAGE_CEPH_WARNING: { label: 'View storage', href: '/storage' },
  POOL_MOUNT_UNSAFE: { label: 'View storage', href: '/storage' },
  POOL_NEARLY_FULL: { label: 'View storage', href: '/storage' },
  POOL_UNUSABLE: { label: 'View storage', href: '/storage' },
  PROJECT_OVER_QUOTA: { label: 'View projects', href: '/projects' },
  SITE_BACKUP_INCOMPLETE: { label: 'View site recovery', href: '/vm-backups?tab=site' },
  VM_BACKUP_REPOSITORY_CORRUPT: { label: 'View VM backups', href: '/vm-backups' },
  VM_BACKUP_FAILED: { label: 'View VM backups', href: '/vm-backups' },
  VM_BACKUP_OVERDUE: { label: 'View VM backups', href: '/vm-backups?tab=coverage' },
  CLUSTER_ON_HOLD: { label: 'Review changes', href: '/backups' },
  BACKUP_FAILING: { label: 'View cluster backups', href: '/backups' },
  BACKUP_STALE: { label: 'View cluster backups', href: '/backups' },
  BACKUP_ON_REMOVED_REPLICAS: { label: 'View cluster backups', href: '/backups' },
  BACKUP_RETENTION_SUSPENDED: { label: 'Review retention', href: '/backups' },
  BACKUP_ON_ONE_DISK: { label: 'Edit backup policy', href: '/backups?policy=edit' },
  JOBS_FAILING: { label: 'View jobs', href: '/jobs?phase=failed' },
  JOBS_QUARANTINED: { label: 'View jobs', href: '/jobs?phase=quarantined' },
  JOB_BACKLOG_HIGH: { label: 'View queues', href: '/jobs?tab=queues' },
  JOBS_STALLED: { label: 'View queues', href: '/jobs?tab=queues' },
  JOBS_WITHOUT_WORKER: { label: 'View jobs', href: '/jobs?stranded=1' },
  RECOVERY_KIT_MISSING: { label: 'Create recovery kit', href: '/certificates?kit=new' },
  RECOVERY_KIT_OUTDATED: { label: 'Create recovery kit', href: '/certificates?kit=new' },
};

/**
 * Lists the failing health checks with their suggested fixes, most severe first. Shows nothing if all checks pass,
 * because that says nothing about the protection of the VMs.
 */
export const HealthChecksPanel = ({ healthChecks }: { readonly healthChecks: readonly HealthCheck[] }) => {
  const dismissed = useDismissed(healthChecks);
  if (healthChecks.length === 0) return null;
  const sorted = healthChecks
    .filter((check) => !dismissed.has(check))
    .sort((a, b) => severityOrder[a.severity] - severityOrder[b.severity]);
  const dismissedCount = healthChecks.length - sorted.length;
  return (
    <Panel title="Health checks" note={sorted.length} flush>
      <ul aria-label="Health checks" className="divide-y divide-line">
        {sorted.map((check) => (
          <HealthCheckItem
            key={`${check.code}-${check.subject ?? ''}`}
            check={check}
            onDismiss={() => dismissed.add(check)}
          />
        ))}
      </ul>
      {dismissedCount > 0 && (
        <p className="flex flex-wrap items-center gap-x-3 px-4 py-2.5 text-soft">
          {dismissedCount === 1 ? '1 health check is' : `${dismissedCount} health checks are`} dismissed in this
          browser.
          <Button size="small" variant="quiet" onClick={dismissed.clear}>
            Show again
          </Button>
        </p>
      )}
    </Panel>
  );
};

const HealthCheckItem = ({ check, onDismiss }: { readonly check: HealthCheck; readonly onDismiss: () => void }) => {
  const verdict = severityVerdicts[check.severity];
  const Icon = TONE_STYLES[verdict.tone].icon;
  const fixLink = FIX_LINKS[check.code];
  const [isOpen, setIsOpen] = useState(check.severity === 'critical');
  return (
    <li className="flex gap-3 px-4 py-2.5">
      <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${TONE_STYLES[verdict.tone].text}`} />
      <div className="flex min-w-0 grow flex-wrap items-start gap-x-4 gap-y-2">
        <div className="flex min-w-0 grow basis-96 flex-col gap-0.5">
          <div className="flex flex-wrap items-center gap-x-3">
            <h3 className="font-semibold">{check.title}</h3>
            <StatusLabel tone={verdict.tone} iconless pill>
              {verdict.label}
            </StatusLabel>
          </div>
          <p className="wrap-anywhere">
            <TextWithTimes text={check.remedy} />
          </p>
          <div hidden={!isOpen} className="max-w-3xl wrap-anywhere text-soft">
            <p>
              <TextWithTimes text={check.impact} />
            </p>
            <p>
              Observed: <TextWithTimes text={check.evidence} />
            </p>
          </div>
        </div>
        <div className="flex flex-wrap items-center gap-1">
          {fixLink && (
            <Button size="small" onClick={() => navigate(fixLink.href)}>
              {fixLink.label}
            </Button>
          )}
          <Button
            size="small"
            variant="quiet"
            aria-expanded={isOpen}
            aria-label={`Details: ${check.title}`}
            onClick={() => setIsOpen(!isOpen)}
          >
            Details
          </Button>
          <DocumentLink
            to={healthCheckDocumentationLinks[check.code]}
            aria-label={`Documentation: ${check.title}`}
            className="inline-flex h-7 items-center rounded-md border border-transparent px-2 text-xs font-medium text-soft hover:bg-raised hover:text-ink"
          >
            Documentation
          </DocumentLink>
          {canDismiss(check) && (
            <Button size="small" variant="quiet" aria-label={`Dismiss: ${check.title}`} onClick={onDismiss}>
              Dismiss
            </Button>
          )}
        </div>
      </div>
    </li>
  );
};
