'use client';

import { toClientError } from '@quorate/client/client-error';
import { roleAllows } from '@quorate/core/access/role-allows';
import type { BackupPolicy } from '@quorate/core/api/backup-policy';
import { SetBackupPolicyInputSchema } from '@quorate/core/api/backup-policy';
import { useQuery } from '@tanstack/react-query';
import { Save } from 'lucide-react';
import { useEffect, useEffectEvent, useId, useState } from 'react';
import { FailureNotice } from '../../components/failure-notice';
import { Form } from '../../components/form/form';
import { useApiForm } from '../../components/form/use-api-form';
import { useFrame } from '../../components/frame';
import { useApi, useTRPC } from '../../lib/api-context';
import { readFailure } from '../../lib/api-failure';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { Notice } from '../../ui/notice';
import { Cell, Head, RowHead, Table } from '../../ui/table';
import { PolicyConsequence } from './policy-consequence';
import {
  isSameRules,
  placeChangeOf,
  policyValuesOf,
  problemsOfIssues,
  type Rules,
  readPolicyDraft,
  ruleChanges,
} from './policy-draft';
import { PlaceFields, PolicyFields, SaidByFiles } from './policy-fields';
import { policyPreviewQuery } from './policy-queries';
import { useSetPolicy } from './use-set-policy';

type PolicyFormProps = {
  /** As it is now; it goes on being read while the form is open. */
  readonly now: BackupPolicy;
  readonly onClose: () => void;
  readonly onDone: (news: string) => void;
};

const PLACE_FIELDS = {
  dir: 'place.dir',
  ping_url: 'place.pingUrl',
  s3: 'place.endpoint',
  's3.bucket': 'place.bucket',
  's3.region': 'place.region',
  's3.prefix': 'place.prefix',
  's3.access_key_id': 'place.accessKeyId',
  's3.secret_access_key': 'place.secret',
} as const;

/** Nothing is saved before it was seen what it does, nor over what somebody else has set meanwhile. */
export const PolicyForm = ({ now, onClose, onDone }: PolicyFormProps) => {
  const api = useApi();
  const trpc = useTRPC();
  const { refusalFor, reader } = useFrame();
  const formId = useId();
  const [base, setBase] = useState(now);
  const [typed, setTyped] = useState('');
  const { form, values } = useApiForm({
    schema: SetBackupPolicyInputSchema,
    defaultValues: policyValuesOf(now),
    toInput: ({ place: placeDraft, ...rulesDraft }) => {
      // The form cannot be submitted while a number is invalid, so the stored rules are never sent in its place.
      const parsed = readPolicyDraft(rulesDraft);
      return {
        ...(parsed.ok ? parsed.rules : base.rules),
        ...placeChangeOf(placeDraft, base.place),
        ifMatch: base.etag,
      };
    },
    fields: PLACE_FIELDS,
    // A confirmation applies only to the values for which the user gave it.
    onChange: () => setTyped(''),
  });
  const { place, ...draft } = values;
  const read = readPolicyDraft(draft);
  const mine = read.ok ? read.rules : base.rules;
  const placeChange = placeChangeOf(place, base.place);
  const isDirty = !read.ok || !isSameRules(base.rules, mine) || Object.keys(placeChange).length > 0;
  const preview = useQuery({ ...policyPreviewQuery(trpc, api, mine), enabled: read.ok });
  const { change: saving } = useSetPolicy();
  const take = (): void => {
    setBase(now);
    form.reset(policyValuesOf(now));
    saving.reset();
  };
  const isOutdated = now.etag !== base.etag && !saving.isPending && !saving.isSuccess;
  const isStale = isOutdated && isDirty;
  // As long as the user has changed nothing, the form shows the latest version of the policy.
  const followPolicy = useEffectEvent(take);
  useEffect(() => {
    if (isOutdated && !isDirty) followPolicy();
  }, [isOutdated, isDirty]);

  const refused = preview.error ? problemsOfIssues(toClientError(preview.error).data.issues) : {};
  const problems = read.ok ? refused : read.problems;
  const shown = read.ok && !preview.error && preview.data ? preview.data : null;
  const isDeleting = (shown?.removed.length ?? 0) > 0;
  const isReader = !roleAllows(reader.role, 'admin');
  const reason =
    refusalFor('admin') ??
    refusalToSave({
      isStale,
      isSame: base.source === 'cluster' && !base.isUnconfirmed && !isDirty,
      isWrong: Object.keys(problems).length > 0,
      isKnown: shown !== null && !preview.isPlaceholderData,
      isConfirmed: !isDeleting || typed.trim() === 'delete',
    });
  return (
    <Dialog
      open
      sticky
      onClose={onClose}
      title="Backup policy"
      description="The policy applies to all replicas immediately. No restart is required."
      footer={
        <>
          <Button onClick={onClose}>{isReader ? 'Close' : 'Cancel'}</Button>
          <Button
            type="submit"
            form={formId}
            look="primary"
            icon={Save}
            disabledReason={reason}
            busy={saving.isPending}
          >
            Save
          </Button>
        </>
      }
    >
      {isReader && (
        <Notice tone="info" title="Read-only">
          {refusalFor('admin')}
        </Notice>
      )}
      <Form
        form={form}
        id={formId}
        isBlocked={reason !== null || saving.isPending}
        onSubmit={(input) =>
          saving.mutate(input, { onSuccess: () => onDone('The backup policy was saved and applies to all replicas.') })
        }
      >
        <fieldset disabled={isReader} className="flex min-w-0 flex-col gap-4">
          <PolicyFields problems={problems} />
          <PlaceFields now={base.place} />
          <SaidByFiles replicas={now.replicas} />
          {shown && <PolicyConsequence preview={shown} typed={typed} onTyped={setTyped} />}
        </fieldset>
      </Form>
      {isStale && <PolicyStale now={now} mine={mine} onTake={take} onKeep={() => setBase(now)} />}
      {preview.error && Object.keys(refused).length === 0 && (
        <FailureNotice failure={readFailure(preview.error)} what="Failed to preview the changes" />
      )}
      {saving.failure && saving.failure.code !== 'STALE_EDIT' && (
        <FailureNotice failure={saving.failure} what="Failed to save the backup policy" />
      )}
    </Dialog>
  );
};

type Standing = {
  readonly isStale: boolean;
  readonly isSame: boolean;
  readonly isWrong: boolean;
  /** What it would do is on the screen. */
  readonly isKnown: boolean;
  readonly isConfirmed: boolean;
};

/** What the reader has to do first; null: nothing. */
const refusalToSave = ({ isStale, isSame, isWrong, isKnown, isConfirmed }: Standing): string | null => {
  if (isStale) return 'The policy was modified while you were editing. Keep or discard your changes first.';
  if (isSame) return 'There are no changes.';
  if (isWrong) return 'Correct the highlighted fields first.';
  if (!isKnown) return 'The preview is still loading.';
  return isConfirmed ? null : 'Type delete to confirm.';
};

type PolicyStaleProps = {
  readonly now: BackupPolicy;
  readonly mine: Rules;
  readonly onTake: () => void;
  readonly onKeep: () => void;
};

/** Somebody changed the policy while the form was open: what is there now beside the form, and the choice between them. */
const PolicyStale = ({ now, mine, onTake, onKeep }: PolicyStaleProps) => (
  <Notice
    tone="warning"
    role="alert"
    title={
      now.source === 'cluster'
        ? `${now.setBy ?? 'Another user'} modified the policy while you were editing`
        : 'The policy was reset while you were editing'
    }
  >
    <p>Your changes were not saved.</p>
    <div className="my-2 rounded-lg border border-line bg-surface">
      <Table
        label="Differences"
        head={
          <>
            <Head>Setting</Head>
            <Head>Current</Head>
            <Head>Your changes</Head>
          </>
        }
      >
        {ruleChanges(now.rules, mine).map((row) => (
          <tr key={row.rule} aria-label={row.name}>
            <RowHead>{row.name}</RowHead>
            <Cell>{row.now}</Cell>
            <Cell>{row.mine}</Cell>
          </tr>
        ))}
      </Table>
    </div>
    <div className="flex flex-wrap gap-2">
      <Button size="small" onClick={onTake}>
        Discard my changes
      </Button>
      <Button size="small" onClick={onKeep}>
        Keep my changes
      </Button>
    </div>
  </Notice>
);
