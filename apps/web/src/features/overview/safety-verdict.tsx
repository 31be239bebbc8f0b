'use client';

import { type SafetyVerdict, toSafetyVerdict } from '@quorate/core/safety/describe-safety';
import { usePageContext } from '../../components/page-context';
import { TimeText } from '../../components/time-text';
import { useSafety } from '../../lib/compute-queries';
import { useProject } from '../../lib/project-context';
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
  const { status, isStale } = usePageContext();
  const project = useProject();
  const { query, report } = useSafety();
  const verdict = toSafetyVerdict(status, report);
  const isLoading = verdict.level === 'unknown' && query.isPending;
  const style = TONE_STYLES[isStale ? 'neutral' : TONES[verdict.level]];
  return (
    <section
      aria-label="Safety"
      className={`flex min-h-20 flex-wrap items-center gap-x-4 gap-y-2 rounded-xl border px-4 py-3 ${style.fill} ${style.edge}`}
    >
      <style.icon aria-hidden className={`size-7 shrink-0 max-sm:hidden ${style.text}`} />
      <div className="flex min-w-0 grow basis-64 flex-col gap-0.5">
        <h2 className="text-xl leading-tight font-semibold text-balance">
          {isLoading ? 'Checking the VMs…' : verdict.headline}
        </h2>
        <p className="text-soft">
          {isStale && (
            <>
              As of <TimeText at={status.observedAt} />.{' '}
            </>
          )}
          {verdict.details.join(' ')}
          {project !== null && report !== null && ` Only the VMs of project ${project} are included.`}
        </p>
      </div>
    </section>
  );
};
