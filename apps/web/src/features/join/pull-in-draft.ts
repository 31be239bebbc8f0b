/** What the reader types to pull a host in, what is wrong with it, and which part of it the address may hold. Pure. */

import type { PullInInput } from '@quorate/core/api/push-join';
import { PullInInputSchema } from '@quorate/core/api/push-join';
import { isFingerprint } from '@quorate/core/join/fingerprint';
import type { FormRules } from '../../components/form/form-rules';

export type PullInDraft = {
  readonly url: string;
  readonly fingerprint: string;
  /** Never in the address. */
  readonly credential: string;
  readonly name: string;
  readonly force: boolean;
};

export type DraftField = Exclude<keyof PullInDraft, 'force'>;
export type DraftProblems = Readonly<Partial<Record<DraftField, string>>>;

/** What is sent. */
export const inputOf = (draft: PullInDraft, checkOnly: boolean): PullInInput => ({
  url: draft.url.trim(),
  credential: draft.credential.trim(),
  ...(draft.fingerprint.trim() === '' || /^http:/.test(draft.url.trim())
    ? {}
    : { hostCaFingerprint: draft.fingerprint.trim() }),
  ...(draft.name.trim() === '' ? {} : { name: draft.name.trim() }),
  force: draft.force,
  checkOnly,
});

/** Validates the host's details. */
export const PULL_IN_FORM = {
  schema: PullInInputSchema,
  toInput: (draft) => inputOf(draft, true),
  fields: { hostCaFingerprint: 'fingerprint' },
  messages: {
    url: 'Enter a URL without a path, such as https://10.0.0.12:8080.',
    credential: 'The token must contain only printable ASCII characters and no spaces.',
    name: 'Use up to 63 letters, digits, ".", "_" or "-", and start with a letter or digit.',
  },
  check: ({ url, fingerprint, credential }) => ({
    fingerprint:
      /^http:/.test(url.trim()) || isFingerprint(fingerprint.trim())
        ? null
        : 'Enter "sha256:" followed by 64 lowercase hexadecimal digits.',
    credential: credential.trim() === '' ? 'Enter an administrator API token for the host.' : null,
  }),
} satisfies FormRules<PullInDraft, PullInInput>;

/** The draft that an address holds; the credential is never there. */
export const draftFrom = (query: URLSearchParams): PullInDraft => ({
  url: query.get('url') ?? '',
  fingerprint: query.get('fingerprint') ?? '',
  credential: '',
  name: query.get('name') ?? '',
  force: query.get('force') === 'yes',
});

/** The part of the address that brings the draft back, without its secret. */
export const queryOf = ({ url, fingerprint, name, force }: PullInDraft): Record<string, string> =>
  Object.fromEntries(
    Object.entries({ url, fingerprint, name, force: force ? 'yes' : '' }).filter(([, value]) => value !== ''),
  );

/** The field that an error is about, so that it can be said there. */
export const fieldOf = (code: string): DraftField | null => {
  switch (code) {
    case 'HOST_UNREACHABLE':
      return 'url';
    case 'HOST_FINGERPRINT_MISMATCH':
    case 'CONFLICT':
      return 'fingerprint';
    case 'HOST_CREDENTIAL_REFUSED':
      return 'credential';
    case 'JOIN_NAME_TAKEN':
      return 'name';
    default:
      return null;
  }
};
