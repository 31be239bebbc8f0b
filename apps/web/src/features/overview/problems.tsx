import { type SafetyVerdict, toSafetyVerdict } from '@quorate/core/safety/describe-safety';
import { ShieldCheck } from 'lucide-react';
import { HealthCheckList } from '../../components/health-check-list';
import { IncidentCard } from '../../components/incident';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useSafety } from '../../lib/compute-queries';
import { navigate } from '../../lib/navigate';
import { pageLink } from '../../lib/page-link';
import { useProject } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { TONE_STYLES, type Tone } from '../../ui/tone';
import { useDismissed } from './dismissed';

const TONES = {
  critical: 'critical',
  warning: 'warning',
  advice: 'neutral',
  unknown: 'neutral',
  empty: 'neutral',
  ok: 'ok',
} as const satisfies Record<SafetyVerdict['level'], Tone>;

/** The top of the overview: the open incidents or else the verdict. An incident's page lists its health checks. */
export const Problems = () => {
  const { incidents, healthChecks, quorum } = usePageContext().status;
  const evidence = healthChecks.filter(({ severity }) => severity !== 'info');
  // Without quorum, the status line explains the cause, and the verdict its effect on VMs.
  const shown = quorum.hasQuorum ? incidents : [];
  const isQuiet = shown.every(({ isRecovered }) => isRecovered);
  return (
    <>
      {isQuiet && <SafetyVerdictBanner />}
      {shown.length > 0 && (
        <section aria-label="Open incidents" className="flex flex-col gap-2">
          {shown.map((incident) => (
            <IncidentCard key={incident.id} incident={incident} isBrief />
          ))}
        </section>
      )}
      {evidence.length > 0 && isQuiet && (
        <details className="rounded-xl border border-line">
          <summary className="rounded-xl px-4 py-2 text-soft select-none">
            Failing health checks: {evidence.length}
          </summary>
          <HealthCheckList label="Health checks" checks={evidence} />
        </details>
      )}
    </>
  );
};

/** Lists the health checks that are only advice. The user can dismiss each in this browser. */
export const AdvicePanel = () => {
  const advice = usePageContext().status.healthChecks.filter(({ severity }) => severity === 'info');
  const dismissed = useDismissed(advice);
  if (advice.length === 0) return null;
  const shown = advice.filter((check) => !dismissed.has(check));
  const showAgain = shown.length < advice.length && (
    <Button size="small" variant="quiet" onClick={dismissed.clear}>
      Show {advice.length - shown.length} dismissed
    </Button>
  );
  return (
    <Panel title="Advice" actions={showAgain} flush>
      {shown.length > 0 && (
        <HealthCheckList
          label="Advice"
          checks={shown}
          renderAction={(check) => (
            <Button
              size="small"
              variant="quiet"
              aria-label={`Dismiss: ${check.title}`}
              onClick={() => dismissed.add(check)}
            >
              Dismiss
            </Button>
          )}
        />
      )}
    </Panel>
  );
};

/** The overview's headline, which combines the quorum, the health checks and the protection of the VMs. */
const SafetyVerdictBanner = () => {
  const { status, isStale, disabledReasonFor } = usePageContext();
  const project = useProject();
  const { query, report } = useSafety();
  const verdict = toSafetyVerdict(status, report);
  const isLoading = verdict.level === 'unknown' && query.isPending;
  const style = TONE_STYLES[isStale ? 'neutral' : TONES[verdict.level]];
  return (
    <section
      aria-label="Safety"
      className={`flex min-h-12 items-center gap-3 rounded-xl border px-4 py-2 ${style.fill} ${style.edge}`}
    >
      <style.icon aria-hidden className={`size-5 shrink-0 ${style.text}`} />
      <div className="flex min-w-0 grow flex-wrap items-baseline gap-x-3">
        <h2 className="font-semibold sm:text-base">{isLoading ? 'Checking the VMs…' : verdict.headline}</h2>
        <p className={`text-soft ${verdict.level === 'critical' ? '' : 'max-sm:sr-only'}`}>
          {isStale && (
            <>
              As of <TimeText at={status.observedAt} />.{' '}
            </>
          )}
          {verdict.details.join(' ')}
          {project !== null && report !== null && ` Only the VMs of project ${project} are included.`}
        </p>
      </div>
      {report !== null && report.vms.withoutFailover + report.vms.withoutBackup > 0 && (
        <Button
          size="small"
          icon={ShieldCheck}
          disabledReason={disabledReasonFor('developer')}
          onClick={() => navigate(pageLink('/', { protect: true }))}
        >
          Protect…
        </Button>
      )}
    </section>
  );
};
