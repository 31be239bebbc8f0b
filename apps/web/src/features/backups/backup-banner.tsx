'use client';

import type { BackupStatus } from '@quorate/core/api/backups';
import type { Condition } from '@quorate/core/health/condition';
import { HardDriveUpload, LifeBuoy, Power } from 'lucide-react';
import type { ReactNode } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { beginSentence, formatList } from '../../lib/format';
import { navigate } from '../../lib/navigate';
import { useAddressQuery } from '../../lib/use-address-query';
import { Button } from '../../ui/button';
import { Notice } from '../../ui/notice';
import type { BackupVerdict } from './judge-backups';
import type { Rules } from './policy-draft';
import { TakeSnapshotButton } from './take-snapshot-button';
import { useSetPolicy } from './use-set-policy';

/** What is wrong with the backups as a whole, and what to do; nothing when nothing is. */
export const BackupBanner = ({ verdict }: { readonly verdict: BackupVerdict }) => {
  if (verdict.kind === 'fine') return null;
  return (
    <Notice tone={verdict.tone} title={verdict.title}>
      {verdict.sentences.map((sentence) => (
        <p key={sentence} className="max-w-prose wrap-anywhere">
          {sentence}
        </p>
      ))}
      {verdict.kind === 'off' && (
        <Mending>
          <TurnOn />
        </Mending>
      )}
    </Notice>
  );
};

/** Below the words, so that they keep their room on a narrow screen. */
const Mending = ({ children }: { readonly children: ReactNode }) => (
  <div className="flex flex-wrap items-start gap-2 pt-1.5">{children}</div>
);

/** One click for the whole cluster. */
const TurnOn = () => {
  const { policy } = useSetPolicy();
  const off = policy?.replicas.filter(({ overrides }) => overrides.some(({ key }) => key === 'enabled')) ?? [];
  const isUpToFiles = policy !== null && off.length > 0 && off.length === policy.replicas.length;
  const places = [
    ...new Set(
      off.flatMap(({ overrides }) => overrides.filter(({ key }) => key === 'enabled').map(({ source }) => source)),
    ),
  ];
  return (
    <SetRules
      part={{ enabled: true }}
      icon={Power}
      refusal={
        isUpToFiles
          ? `Backups are disabled in the configuration of every replica (${formatList(places)}). Enable backups in the configuration.`
          : null
      }
    >
      Enable backups
    </SetRules>
  );
};

type SetRulesProps = {
  readonly part: Partial<Rules>;
  readonly icon?: typeof Power;
  readonly refusal?: string | null;
  readonly children: ReactNode;
};

const SetRules = ({ part, icon, refusal = null, children }: SetRulesProps) => {
  const { refusalFor } = useFrame();
  const { policy, change, set } = useSetPolicy();
  const reason = refusalFor('admin') ?? refusal ?? (policy === null ? 'The backup policy is still loading.' : null);
  return (
    <div className="flex flex-col items-start gap-1">
      <Button
        look="primary"
        {...(icon === undefined ? {} : { icon })}
        disabledReason={reason}
        busy={change.isPending}
        onClick={() => set(part)}
      >
        {children}
      </Button>
      {change.failure && <FailureNotice failure={change.failure} what="Failed to update the backup policy" />}
    </div>
  );
};

const FINDINGS = [
  'BACKUP_RETENTION_SUSPENDED',
  'BACKUP_ON_ONE_DISK',
  'BACKUP_ON_REMOVED_REPLICAS',
  'RECOVERY_KIT_MISSING',
  'RECOVERY_KIT_OUTDATED',
] as const;
type Finding = (typeof FINDINGS)[number];
const isFinding = (code: string): code is Finding => FINDINGS.some((one) => one === code);

/** Why backups would not help although there are some, each with the button that mends it. */
export const BackupFindings = ({ replicas }: Pick<BackupStatus, 'replicas'>) => {
  const { status } = useFrame();
  return status.healthChecks.flatMap((condition) =>
    isFinding(condition.code)
      ? [
          <Notice key={condition.code} tone={condition.severity} title={condition.title}>
            <Words condition={condition} />
            <Mending>{mendOf(condition.code, replicas)}</Mending>
          </Notice>,
        ]
      : [],
  );
};

const Words = ({ condition }: { readonly condition: Condition }) => (
  <>
    <p className="max-w-prose">{condition.why}</p>
    <p className="max-w-prose text-soft wrap-anywhere">{beginSentence(condition.evidence)}</p>
  </>
);

const mendOf = (code: Finding, replicas: BackupStatus['replicas']): ReactNode => {
  switch (code) {
    case 'BACKUP_RETENTION_SUSPENDED':
      return <DecideRetention kept={replicas.find(({ enabled }) => enabled)?.retention ?? replicas[0]?.retention} />;
    case 'BACKUP_ON_ONE_DISK':
      return replicas.length > 1 ? (
        <SetRules part={{ copies: true }}>Copy backups to other replicas</SetRules>
      ) : (
        <EditPolicy>Change backup location</EditPolicy>
      );
    case 'BACKUP_ON_REMOVED_REPLICAS':
      return <TakeSnapshotButton replica={null} look="primary" />;
    case 'RECOVERY_KIT_MISSING':
    case 'RECOVERY_KIT_OUTDATED':
      return (
        <Button icon={LifeBuoy} look="primary" onClick={() => navigate('/certificates?kit=new')}>
          Create recovery kit
        </Button>
      );
  }
};

/** As many as before the restore, at once; or fewer, after it was seen which go. */
const DecideRetention = ({ kept }: { readonly kept: BackupStatus['replicas'][number]['retention'] | undefined }) => {
  if (kept === undefined) return null;
  const part = {
    retention: kept.newest,
    keep_hourly: kept.hourly,
    keep_daily: kept.daily,
    keep_weekly: kept.weekly,
    keep_monthly: kept.monthly,
  };
  return (
    <>
      <SetRules part={part}>Keep the last {kept.newest}</SetRules>
      <EditPolicy>Edit retention…</EditPolicy>
    </>
  );
};

const EditPolicy = ({ children }: { readonly children: ReactNode }) => {
  const [, changeAddress] = useAddressQuery();
  return (
    <Button icon={HardDriveUpload} onClick={() => changeAddress({ policy: 'edit' })}>
      {children}
    </Button>
  );
};
