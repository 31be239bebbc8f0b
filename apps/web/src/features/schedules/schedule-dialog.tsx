'use client';

import type { Schedule } from '@quorate/core/api/schedules';
import { useQueryClient } from '@tanstack/react-query';
import { CalendarPlus, Save } from 'lucide-react';
import { useId, useState } from 'react';
import { useNow } from '../../components/clock';
import { FailureNotice } from '../../components/failure-notice';
import { useFrame } from '../../components/frame';
import { JobDraftFields } from '../../components/jobs/job-draft-fields';
import { memberLabel, sortMembers } from '../../components/member-label';
import { useApi, useTRPC } from '../../lib/api-context';
import { useChange } from '../../lib/use-change';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { SelectField } from '../../ui/select-field';
import { Switch } from '../../ui/switch';
import { TextField } from '../../ui/text-field';
import { draftOf, newScheduleDraft, readScheduleDraft, type ScheduleDraft, type ScheduleWish } from './schedule-draft';
import { TimingFields } from './timing-fields';

type ScheduleDialogProps = {
  /** The schedule to change, as it was when the dialog opened; null: a new one. */
  readonly edited: Schedule | null;
  readonly refusal: string | null;
  readonly onClose: () => void;
  readonly onDone: (news: string) => void;
};

const missedOptions = [
  { value: 'once', label: 'Run once to catch up' },
  { value: 'skip', label: 'Skip missed runs' },
  { value: 'all', label: 'Run all (up to 100)' },
] as const;
const overlapOptions = [
  { value: 'allow', label: 'Run concurrently' },
  { value: 'skip', label: 'Skip the new run' },
] as const;

/** Makes or changes a schedule, and shows when it will run before it is saved. */
export const ScheduleDialog = ({ edited, refusal, onClose, onDone }: ScheduleDialogProps) => {
  const { schedules } = useApi();
  const { status } = useFrame();
  const nowMs = useNow();
  const formId = useId();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const [draft, setDraft] = useState(() => {
    const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
    return edited ? draftOf(edited, zone) : newScheduleDraft(zone);
  });
  const [isTried, setIsTried] = useState(false);
  const saving = useChange({
    run: (input: ScheduleWish, once) => schedules.put.mutate(input, once),
    onSettled: () => void queryClient.invalidateQueries(trpc.schedules.pathFilter()),
  });
  const change = (part: Partial<ScheduleDraft>): void => {
    setDraft({ ...draft, ...part });
    if (saving.isError) saving.reset();
  };
  const read = readScheduleDraft(draft, { nowMs, edited });
  const problems = read.ok ? null : read.problems;
  const submit = (): void => {
    setIsTried(true);
    if (refusal !== null || saving.isPending || !read.ok) return;
    saving.mutate(read.wish, { onSuccess: () => onDone(`Schedule ${read.wish.name} was ${edited ? 'updated' : 'created'}.`) });
  };
  return (
    <Dialog
      open
      sticky
      onClose={onClose}
      title={edited ? `Edit ${edited.name}` : 'Create schedule'}
      description="The schedule creates exactly one job in the cluster at each scheduled time."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button type="submit" form={formId} look="primary" icon={edited ? Save : CalendarPlus} disabledReason={refusal} busy={saving.isPending}>
            {edited ? 'Save' : 'Create'}
          </Button>
        </>
      }
    >
      <form
        id={formId}
        noValidate
        className="flex flex-col gap-4"
        onSubmit={(event) => {
          event.preventDefault();
          submit();
        }}
      >
        {!edited && (
          <TextField
            label="Name"
            mono
            placeholder="nightly-report"
            autoCapitalize="none"
            autoComplete="off"
            spellCheck={false}
            maxLength={63}
            error={isTried ? (problems?.name ?? null) : null}
            value={draft.name}
            onValue={(name) => change({ name })}
          />
        )}
        <TimingFields draft={draft} onChange={change} />
        <JobDraftFields
          draft={draft.job}
          onDraft={(job) => change({ job })}
          problems={isTried ? (problems?.job ?? {}) : {}}
          replicas={sortMembers(status.members)
            .filter(({ name }) => name !== '')
            .map(memberLabel)}
          withDelay={false}
        />
        <div className="grid grid-cols-1 gap-3 sm:grid-cols-2">
          <SelectField size="normal" label="Missed runs" options={missedOptions} value={draft.missed} onValue={(missed) => change({ missed })} />
          <SelectField
            size="normal"
            label="If the previous job is still running"
            options={overlapOptions}
            value={draft.overlap}
            onValue={(overlap) => change({ overlap })}
          />
        </div>
        <Switch checked={draft.isPaused} onChange={() => change({ isPaused: !draft.isPaused })}>
          Paused (creates no jobs until resumed)
        </Switch>
      </form>
      {saving.failure && <FailureNotice failure={saving.failure} what="Failed to save the schedule" />}
    </Dialog>
  );
};
