import { HealthCheckList } from '../../components/health-check-list';
import { IncidentCard } from '../../components/incident';
import { usePageContext } from '../../components/page-context';
import { Button } from '../../ui/button';
import { Panel } from '../../ui/panel';
import { useDismissed } from './dismissed';
import { SafetyVerdictBanner } from './safety-verdict';

/** The top of the overview: the open incidents or else the verdict. An incident's page lists its health checks. */
export const Problems = () => {
  const { incidents, healthChecks, quorum } = usePageContext().status;
  const evidence = healthChecks.filter(({ severity }) => severity !== 'info');
  // Without quorum, the status line explains the cause, and the verdict its effect on VMs.
  const shown = quorum.hasQuorum ? incidents : [];
  return (
    <>
      {shown.length === 0 ? (
        <SafetyVerdictBanner />
      ) : (
        <section aria-label="Open incidents" className="flex flex-col gap-2">
          {shown.map((incident) => (
            <IncidentCard key={incident.id} incident={incident} isBrief />
          ))}
        </section>
      )}
      {evidence.length > 0 && shown.length === 0 && (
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
