import { CalendarClock } from 'lucide-react';
import { useFormContext } from 'react-hook-form';
import { useNow } from '../../components/clock';
import { FormSegmented, FormText } from '../../components/form/fields';
import { describeCron } from '../../lib/describe-timing';
import { formatRelative } from '../../lib/format';
import { Button } from '../../ui/button';
import { LocalAndUtcTime } from './local-and-utc-time';
import { previewTicks, type ScheduleDraft } from './schedule-draft';

const TIMING_TYPES = [
  { value: 'cron', label: 'Cron' },
  { value: 'every', label: 'Fixed interval' },
] as const;
const EXAMPLES = ['0 3 * * *', '*/5 * * * *', '0 * * * *', '0 9 * * 1-5', '0 6 1 * *'] as const;

/**
 * The timing fields of the schedule form: a cron expression with a time zone or a fixed interval, and a preview of the
 * next runs.
 */
export const TimingFields = () => {
  const { control, setValue, watch } = useFormContext<ScheduleDraft>();
  const draft = watch();
  const preview = previewTicks(draft, useNow());
  const field = { mono: true, autoCapitalize: 'none', autoComplete: 'off', spellCheck: false } as const;
  return (
    <div role="group" aria-label="Timing" className="flex flex-col gap-3">
      <div>
        <FormSegmented control={control} name="timingType" label="Timing" segments={TIMING_TYPES} />
      </div>
      {draft.timingType === 'cron' ? (
        <>
          <div className="grid grid-cols-1 items-start gap-3 sm:grid-cols-2">
            <FormText
              control={control}
              name="cron"
              {...field}
              label="Cron expression"
              hint={
                describeCron(draft.cron) ??
                'Five fields (minute, hour, day, month, weekday), or six fields with seconds first.'
              }
              externalError={preview.problems.cron ?? null}
            />
            <FormText
              control={control}
              name="zone"
              {...field}
              label="Time zone"
              hint="For example, Europe/Berlin, America/New_York or UTC."
              externalError={preview.problems.zone ?? null}
            />
          </div>
          <div role="group" aria-label="Examples" className="flex flex-wrap gap-1">
            {EXAMPLES.map((cron) => (
              <Button key={cron} size="small" variant="quiet" onClick={() => setValue('cron', cron)}>
                {describeCron(cron)}
              </Button>
            ))}
          </div>
        </>
      ) : (
        <FormText
          control={control}
          name="every"
          {...field}
          label="Interval"
          hint="For example, 30s, 15m, 6h or 7d. The interval starts when the schedule is created."
          externalError={preview.problems.every ?? null}
        />
      )}
      <Preview at={preview.at} />
    </div>
  );
};

const Preview = ({ at }: { readonly at: readonly number[] }) => {
  const nowMs = useNow();
  if (at.length === 0) return null;
  return (
    <div className="flex gap-3 rounded-md border border-line bg-raised px-3 py-2.5">
      <CalendarClock aria-hidden className="mt-0.5 size-4 shrink-0 text-soft" />
      <div className="flex min-w-0 grow flex-col gap-1">
        <p className="font-medium">Next {at.length === 1 ? 'run' : `${at.length} runs`}</p>
        <ol aria-label="Next runs" className="flex flex-col gap-0.5 text-xs">
          {at.map((ms) => (
            <li key={ms} className="flex flex-wrap justify-between gap-x-3">
              <LocalAndUtcTime atMs={ms} />
              <span className="text-soft">{formatRelative(ms, nowMs)}</span>
            </li>
          ))}
        </ol>
      </div>
    </div>
  );
};
