import { type SafetyVerdict, toSafetyVerdict } from '@quorate/core/safety/describe-safety';
import { ShieldCheck } from 'lucide-react';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useSafety } from '../../lib/compute-queries';
import { navigate } from '../../lib/navigate';
import { useProject } from '../../lib/project-context';
import { Button } from '../../ui/button';
import { TONE_STYLES, type Tone } from '../../ui/tone';

const TONES = {
  critical: 'critical',
  warning: 'warning',
  advice: 'neutral',
  unknown: 'neutral',
  empty: 'neutral',
  ok: 'ok',
} as const satisfies Record<SafetyVerdict['level'], Tone>;

/** The overview's headline, which combines the quorum, the health checks and the protection of the VMs. */
export const SafetyVerdictBanner = () => {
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
          onClick={() => navigate('/?protect=1')}
        >
          Protect…
        </Button>
      )}
    </section>
  );
};
