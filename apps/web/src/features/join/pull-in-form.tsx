'use client';

import { useState } from 'react';
import { Checkbox } from '../../ui/checkbox';
import { CopyBlock } from '../../ui/copy-block';
import { TextField } from '../../ui/text-field';
import { type DraftField, type DraftProblems, draftProblems, type PullInDraft } from './pull-in-draft';

type PullInFormProps = {
  /** Ties the submit button to this form. */
  readonly id: string;
  readonly draft: PullInDraft;
  /** What the cluster or the host said about a field. */
  readonly refusals: DraftProblems;
  readonly onDraft: (draft: PullInDraft) => void;
  /** When a field is left: what is there may go into the address. */
  readonly onSettled: () => void;
  readonly onSubmit: () => void;
};

/** Where the host is, what proves that it is that host, and what it obeys. */
export const PullInForm = ({ id, draft, refusals, onDraft, onSettled, onSubmit }: PullInFormProps) => {
  const [isChecked, setIsChecked] = useState(false);
  const problems = draftProblems(draft);
  const errorOf = (field: DraftField): string | null => (isChecked ? problems[field] : undefined) ?? refusals[field] ?? null;
  const set = (part: Partial<PullInDraft>): void => onDraft({ ...draft, ...part });
  return (
    <form
      id={id}
      noValidate
      autoComplete="off"
      onBlur={onSettled}
      onSubmit={(event) => {
        event.preventDefault();
        setIsChecked(true);
        if (Object.keys(problems).length === 0) onSubmit();
      }}
      className="grid grid-cols-1 items-start gap-4 lg:grid-cols-2"
    >
      <TextField
        label="Host URL"
        hint="The URL of the host's public listener. The default port is 8080."
        error={errorOf('url')}
        placeholder="https://10.0.0.12:8080"
        type="url"
        inputMode="url"
        name="host-url"
        autoComplete="off"
        spellCheck={false}
        required
        maxLength={256}
        value={draft.url}
        onValue={(url) => set({ url })}
      />
      <TextField
        label="Replica name"
        hint="Optional. Defaults to the host's current replica name, or the next available name."
        error={errorOf('name')}
        autoComplete="off"
        spellCheck={false}
        maxLength={63}
        placeholder="quorate-2"
        value={draft.name}
        onValue={(name) => set({ name })}
      />
      <div className="lg:col-span-full">
        <TextField
          label="Host CA fingerprint"
          hint="The cluster verifies this fingerprint before it sends anything to the host."
          error={errorOf('fingerprint')}
          mono
          autoComplete="off"
          spellCheck={false}
          required
          maxLength={160}
          placeholder="sha256:…"
          value={draft.fingerprint}
          onValue={(fingerprint) => set({ fingerprint })}
        />
      </div>
      <div className="lg:col-span-full">
        <TextField
          label="Host administrator API token"
          hint="The token is sent only to that host and is not stored."
          error={errorOf('credential')}
          mono
          type="password"
          name="host-credential"
          autoComplete="off"
          required
          maxLength={512}
          placeholder="qrt_api_…"
          value={draft.credential}
          onValue={(credential) => set({ credential })}
        />
      </div>
      <details className="group lg:col-span-full">
        <summary className="cursor-pointer text-sm font-medium text-soft select-none hover:text-ink">How to get the fingerprint and the token</summary>
        <div className="flex flex-col gap-3 pt-3">
          <p className="max-w-prose text-soft">
            Run these commands as root on the host, over a trusted connection. If a provisioning tool set up the host, the tool may already have both values.
            The fingerprint also appears in the host's startup log.
          </p>
          <CopyBlock label="Command to print the fingerprint" text="quorated ca fingerprint" />
          <CopyBlock label="Command to create an API token in the file host-secret" text="quorated init --user admin --api-token host-secret" />
        </div>
      </details>
      <div className="lg:col-span-full">
        <Checkbox checked={draft.force} onChange={(force) => set({ force })}>
          <span className="font-medium">Adopt the host even if it belongs to another multi-replica cluster</span>
          <span className="block text-soft">
            The host's data is moved to the set-aside directory, and its old cluster loses a replica. Leave this option off for a new host.
          </span>
        </Checkbox>
      </div>
    </form>
  );
};
