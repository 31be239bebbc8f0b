import type { Condition, ConditionCode } from '@quorate/core/health/condition';
import { conditionDocuments } from '@quorate/core/health/documents';
import { useState } from 'react';
import { DocumentLink } from '../../components/document-link';
import { TextWithTimes } from '../../components/text-with-times';
import { navigate } from '../../lib/navigate';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { toneLooks } from '../../ui/tone';
import { ToneMark } from '../../ui/tone-mark';
import { canDismiss, useDismissed } from './dismissed';
import { severityVerdicts } from './severity';

const severityOrder = { critical: 0, warning: 1, info: 2 } as const;

/** Where a finding is mended with a button. */
const MENDED_AT: Partial<Record<ConditionCode, { readonly label: string; readonly href: string }>> = {
  LEARNER_STALLED: { label: 'View replicas', href: '/replicas' },
  LEARNER_DANGLING: { label: 'View replicas', href: '/replicas' },
  REJOIN_WAITING: { label: 'Review request', href: '/replicas' },
  NODE_NOT_READY: { label: 'View nodes', href: '/nodes' },
  BACKUP_FAILING: { label: 'View cluster backups', href: '/backups' },
  BACKUP_STALE: { label: 'View cluster backups', href: '/backups' },
  BACKUP_ON_REMOVED_REPLICAS: { label: 'View cluster backups', href: '/backups' },
  BACKUP_RETENTION_SUSPENDED: { label: 'Review retention', href: '/backups' },
  BACKUP_ON_ONE_DISK: { label: 'Edit backup policy', href: '/backups?policy=edit' },
  JOBS_WITHOUT_WORKER: { label: 'View jobs', href: '/jobs?stranded=1' },
  RECOVERY_KIT_MISSING: { label: 'Create recovery kit', href: '/certificates?kit=new' },
  RECOVERY_KIT_OUTDATED: { label: 'Create recovery kit', href: '/certificates?kit=new' },
};

/** What is wrong and what to do about it, the worst first; one quiet line while nothing is. */
export const ConditionsPanel = ({ conditions }: { readonly conditions: readonly Condition[] }) => {
  const dismissed = useDismissed(conditions);
  if (conditions.length === 0) return <NoConditions />;
  const sorted = conditions
    .filter((condition) => !dismissed.has(condition))
    .sort((a, b) => severityOrder[a.severity] - severityOrder[b.severity]);
  const hidden = conditions.length - sorted.length;
  return (
    <Panel title="Health checks" note={sorted.length} flush>
      <ul aria-label="Health checks" className="divide-y divide-line">
        {sorted.map((condition) => (
          <ConditionItem
            key={`${condition.code}-${condition.subject ?? ''}`}
            condition={condition}
            onDismiss={() => dismissed.add(condition)}
          />
        ))}
      </ul>
      {hidden > 0 && (
        <p className="flex flex-wrap items-center gap-x-3 px-4 py-2.5 text-soft">
          {hidden === 1 ? '1 health check is' : `${hidden} health checks are`} dismissed in this browser.
          <Button size="small" look="quiet" onClick={dismissed.clear}>
            Show again
          </Button>
        </p>
      )}
    </Panel>
  );
};

const NoConditions = () => (
  <section
    aria-label="Health checks"
    className="flex flex-wrap items-center gap-x-4 gap-y-1 rounded-xl border border-line bg-surface px-4 py-3 shadow-panel"
  >
    <h2 className="text-sm font-semibold">Health checks</h2>
    <ToneMark tone="ok">All checks passed</ToneMark>
    <p className="text-soft">No problems were found with replicas, joins, disks, certificates or versions.</p>
  </section>
);

const ConditionItem = ({ condition, onDismiss }: { readonly condition: Condition; readonly onDismiss: () => void }) => {
  const verdict = severityVerdicts[condition.severity];
  const Icon = toneLooks[verdict.tone].icon;
  const mended = MENDED_AT[condition.code];
  const [isOpen, setIsOpen] = useState(condition.severity === 'critical');
  return (
    <li className="flex gap-3 px-4 py-2.5">
      <Icon aria-hidden className={`mt-0.5 size-4 shrink-0 ${toneLooks[verdict.tone].text}`} />
      <div className="flex min-w-0 grow flex-wrap items-start gap-x-4 gap-y-2">
        <div className="flex min-w-0 grow basis-96 flex-col gap-0.5">
          <div className="flex flex-wrap items-center gap-x-3">
            <h3 className="font-semibold">{condition.title}</h3>
            <ToneMark tone={verdict.tone} iconless pill>
              {verdict.words}
            </ToneMark>
          </div>
          <p className="wrap-anywhere">
            <TextWithTimes text={condition.remedy} />
          </p>
          <div hidden={!isOpen} className="max-w-3xl wrap-anywhere text-soft">
            <p>
              <TextWithTimes text={condition.why} />
            </p>
            <p>
              Observed: <TextWithTimes text={condition.evidence} />
            </p>
          </div>
        </div>
        <div className="flex flex-wrap items-center gap-1">
          {mended && (
            <Button size="small" onClick={() => navigate(mended.href)}>
              {mended.label}
            </Button>
          )}
          <Button
            size="small"
            look="quiet"
            aria-expanded={isOpen}
            aria-label={`Details: ${condition.title}`}
            onClick={() => setIsOpen(!isOpen)}
          >
            Details
          </Button>
          <DocumentLink
            to={conditionDocuments[condition.code]}
            aria-label={`Documentation: ${condition.title}`}
            className="inline-flex h-7 items-center rounded-md border border-transparent px-2 text-xs font-medium text-soft hover:bg-raised hover:text-ink"
          >
            Documentation
          </DocumentLink>
          {canDismiss(condition) && (
            <Button size="small" look="quiet" aria-label={`Dismiss: ${condition.title}`} onClick={onDismiss}>
              Dismiss
            </Button>
          )}
        </div>
      </div>
    </li>
  );
};
