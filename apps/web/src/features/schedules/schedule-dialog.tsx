'use client';

import type { Schedule } from '@quorate/core/api/schedules';
import { useQueryClient } from '@tanstack/react-query';
import { CalendarPlus, Save } from 'lucide-react';
import { useId } from 'react';
import { useNow } from '../../components/clock';
import { FailureNotice } from '../../components/failure-notice';
import { FormSelect, FormSwitch, FormText } from '../../components/form/fields';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { JobDraftFields } from '../../components/jobs/job-draft-fields';
import { memberLabel, sortMembers } from '../../components/member-label';
import { usePageContext } from '../../components/page-context';
import { useApi, useTRPC } from '../../lib/api-context';
import { useApiMutation } from '../../lib/use-api-mutation';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { newScheduleDraft, type ScheduleRequest, scheduleFormRules, toScheduleDraft } from './schedule-draft';
import { TimingFields } from './timing-fields';

type ScheduleDialogProps = {
  /** The schedule to edit, as it was when the dialog opened, or null to create a schedule. */
  readonly existing: Schedule | null;
  readonly disabledReason: string | null;
  readonly onClose: () => void;
  readonly onDone: (message: string) => void;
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

/** Creates or edits a schedule, and previews its next run times. */
export const ScheduleDialog = ({ existing, disabledReason, onClose, onDone }: ScheduleDialogProps) => {
  const { schedules } = useApi();
  const { status } = usePageContext();
  const nowMs = useNow();
  const formId = useId();
  const queryClient = useQueryClient();
  const trpc = useTRPC();
  const saveMutation = useApiMutation({
    run: (input: ScheduleRequest, idempotency) => schedules.put.mutate(input, idempotency),
    onSettled: () => void queryClient.invalidateQueries(trpc.schedules.pathFilter()),
  });
  const zone = Intl.DateTimeFormat().resolvedOptions().timeZone;
  const { form, control } = useApiForm({
    ...scheduleFormRules(nowMs, existing),
    defaultValues: existing ? toScheduleDraft(existing, zone) : newScheduleDraft(zone),
    onChange: () => saveMutation.isError && saveMutation.reset(),
  });
  const save = (input: ScheduleRequest): void =>
    saveMutation.mutate(input, {
      onSuccess: () => onDone(`Schedule ${input.name} was ${existing ? 'updated' : 'created'}.`),
    });
  return (
    <Dialog
      open
      sticky
      onClose={onClose}
      title={existing ? `Edit ${existing.name}` : 'Create schedule'}
      description="The schedule creates exactly one job in the cluster at each scheduled time."
      footer={
        <>
          <Button onClick={onClose}>Cancel</Button>
          <Button
            type="submit"
            form={formId}
            variant="primary"
            icon={existing ? Save : CalendarPlus}
            disabledReason={disabledReason}
            busy={saveMutation.isPending}
          >
            {existing ? 'Save' : 'Create'}
          </Button>
        </>
      }
    >
      <Form
        form={form}
        id={formId}
        className="flex flex-col gap-4"
        isBlocked={disabledReason !== null || saveMutation.isPending}
        onSubmit={save}
      >
        {!existing && (
          <FormText
            control={control}
            name="name"
            label="Name"
            mono
            placeholder="nightly-report"
            autoCapitalize="none"
            autoComplete="off"
            spellCheck={false}
            maxLength={63}
          />
        )}
        <TimingFields />
        <JobDraftFields
          replicas={sortMembers(status.members)
            .filter(({ name }) => name !== '')
            .map(memberLabel)}
          withDelay={false}
        />
        <div className="grid grid-cols-1 gap-3 sm:grid-cols-2">
          <FormSelect control={control} name="missed" label="Missed runs" options={missedOptions} />
          <FormSelect
            control={control}
            name="overlap"
            label="If the previous job is still running"
            options={overlapOptions}
          />
        </div>
        <FormSwitch control={control} name="isPaused">
          Paused (creates no jobs until resumed)
        </FormSwitch>
      </Form>
      {saveMutation.failure && (
        <FailureNotice failure={saveMutation.failure} errorTitle="Failed to save the schedule" />
      )}
    </Dialog>
  );
};
