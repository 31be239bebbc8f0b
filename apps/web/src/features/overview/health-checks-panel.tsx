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
  const { button: fixLink, guide = '' } = check;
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
            to={guide}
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
