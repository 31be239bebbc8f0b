// The status messages of the Backups page, with buttons that fix the reported problems.

import type { BackupStatus } from '@quorate/core/cluster-backups/snapshots/reports';
import type { HealthCheck } from '@quorate/core/health/health-check';
import { HardDriveUpload, LifeBuoy, Power } from 'lucide-react';
import type { ReactNode } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { usePageContext } from '../../components/page-context';
import { StatusMessage } from '../../components/status-line';
import { TextWithTimes } from '../../components/text-with-times';
import { capitalizeSentence, formatList } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { useQueryParams } from '../../lib/use-query-params';
import { Button } from '../../ui/button';
import type { BackupVerdict } from './backup-verdict';
import type { Rules } from './policy-draft';
import { TakeSnapshotButton } from './take-snapshot-button';
import { useSetPolicy } from './use-set-policy';

/** Shows the overall problem with backups and what to do about it. Renders nothing if backups are healthy. */
export const BackupBanner = ({ verdict }: { readonly verdict: BackupVerdict }) => {
  if (verdict.kind === 'healthy') return null;
  return (
    <StatusMessage
      topic={verdict.kind === 'failing' ? 'cluster' : 'page'}
      tone={verdict.tone}
      title={verdict.title}
      actions={verdict.kind === 'off' && <EnableBackupsButton />}
    >
      {verdict.sentences.map((sentence) => (
        <p key={sentence}>
          <TextWithTimes text={sentence} steps={verdict.steps} />
        </p>
      ))}
    </StatusMessage>
  );
};

/**
 * Enables scheduled backups for the whole cluster. The button is disabled if every replica's configuration overrides
 * the setting.
 */
const EnableBackupsButton = () => {
  const { policy } = useSetPolicy();
  const overridingReplicas =
    policy?.replicas.filter(({ overrides }) => overrides.some(({ key }) => key === 'enabled')) ?? [];
  const isOverriddenEverywhere =
    policy !== null && overridingReplicas.length > 0 && overridingReplicas.length === policy.replicas.length;
  const sources = [
    ...new Set(
      overridingReplicas.flatMap(({ overrides }) =>
        overrides.filter(({ key }) => key === 'enabled').map(({ source }) => source),
      ),
    ),
  ];
  return (
    <SetRulesButton
      ruleChanges={{ enabled: true }}
      icon={Power}
      disabledReason={
        isOverriddenEverywhere
          ? `Backups are disabled in the configuration of every host (${formatList(sources)}). Enable backups in the configuration.`
          : null
      }
    >
      Enable backups
    </SetRulesButton>
  );
};

type SetRulesButtonProps = {
  readonly ruleChanges: Partial<Rules>;
  readonly icon?: typeof Power;
  readonly disabledReason?: string | null;
  readonly children: ReactNode;
};

/** A button that applies `ruleChanges` to the cluster-wide backup policy. */
const SetRulesButton = ({ ruleChanges, icon, disabledReason = null, children }: SetRulesButtonProps) => {
  const { disabledReasonFor } = usePageContext();
  const { policy, mutation, set } = useSetPolicy();
  const reason =
    disabledReasonFor('admin') ?? disabledReason ?? (policy === null ? 'The backup policy is still loading.' : null);
  return (
    <div className="flex flex-col items-start gap-1">
      <Button
        size="small"
        variant="primary"
        {...(icon === undefined ? {} : { icon })}
        disabledReason={reason}
        busy={mutation.isPending}
        onClick={() => set(ruleChanges)}
      >
        {children}
      </Button>
      {mutation.failure && <FailureNotice failure={mutation.failure} errorTitle="Failed to update the backup policy" />}
    </div>
  );
};

const HEALTH_CHECK_CODES = [
  'BACKUP_RETENTION_SUSPENDED',
  'BACKUP_ON_ONE_DISK',
  'BACKUP_STALE',
  'RECOVERY_KIT_MISSING',
] as const;
/** The health checks that `BackupBanner` and `BackupHealthNotices` report. */
export const REPORTED_BACKUP_CODES = ['BACKUP_FAILING', ...HEALTH_CHECK_CODES];
type BackupCheckCode = (typeof HEALTH_CHECK_CODES)[number];
const isBackupCheckCode = (code: string): code is BackupCheckCode =>
  HEALTH_CHECK_CODES.some((candidate) => candidate === code);

/**
 * Shows a notice for each failing health check that could make the existing backups unusable, with a button that fixes
 * the problem.
 */
export const BackupHealthNotices = ({ replicas }: Pick<BackupStatus, 'replicas'>) => {
  const { status } = usePageContext();
  return status.healthChecks.flatMap((healthCheck) =>
    isBackupCheckCode(healthCheck.code)
      ? [
          <StatusMessage
            key={healthCheck.code}
            tone={healthCheck.severity === 'info' ? 'neutral' : healthCheck.severity}
            title={healthCheck.title}
            actions={renderFixAction(healthCheck.code, replicas)}
            details={<HealthCheckText healthCheck={healthCheck} />}
          />,
        ]
      : [],
  );
};

const HealthCheckText = ({ healthCheck }: { readonly healthCheck: HealthCheck }) => (
  <>
    <p>{healthCheck.impact}</p>
    <p className="text-soft">{capitalizeSentence(healthCheck.evidence)}</p>
  </>
);

const renderFixAction = (code: BackupCheckCode, replicas: BackupStatus['replicas']): ReactNode => {
  switch (code) {
    case 'BACKUP_RETENTION_SUSPENDED':
      return (
        <RetentionActions retention={replicas.find(({ enabled }) => enabled)?.retention ?? replicas[0]?.retention} />
      );
    case 'BACKUP_ON_ONE_DISK':
      return replicas.length > 1 ? (
        <SetRulesButton ruleChanges={{ copies: true }}>Copy backups to other hosts</SetRulesButton>
      ) : (
        <EditPolicyButton>Change backup location</EditPolicyButton>
      );
    case 'BACKUP_STALE':
      return <TakeSnapshotButton replica={null} variant="primary" size="small" />;
    case 'RECOVERY_KIT_MISSING':
      return (
        <Button
          size="small"
          icon={LifeBuoy}
          variant="primary"
          onClick={() => navigate(pageLink('/recovery', { kit: 'new' }))}
        >
          Create recovery kit
        </Button>
      );
  }
};

/**
 * Offers two ways to resume retention after a restore: keep the retention from before the restore with one click, or
 * edit it and preview which backups would be deleted.
 */
const RetentionActions = ({
  retention,
}: {
  readonly retention: BackupStatus['replicas'][number]['retention'] | undefined;
}) => {
  if (retention === undefined) return null;
  const ruleChanges = {
    retention: retention.newest,
    keep_hourly: retention.hourly,
    keep_daily: retention.daily,
    keep_weekly: retention.weekly,
    keep_monthly: retention.monthly,
  };
  return (
    <>
      <SetRulesButton ruleChanges={ruleChanges}>Keep the last {retention.newest}</SetRulesButton>
      <EditPolicyButton>Edit retention…</EditPolicyButton>
    </>
  );
};

const EditPolicyButton = ({ children }: { readonly children: ReactNode }) => {
  const [, changeAddress] = useQueryParams();
  return (
    <Button size="small" icon={HardDriveUpload} onClick={() => changeAddress({ policy: 'edit' })}>
      {children}
    </Button>
  );
};
