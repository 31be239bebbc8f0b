/**
 * The values of the form that adopts a running host: their validation, their conversion to an API request, and their
 * storage in the URL.
 */

import type { AdoptInput } from '@quorate/core/api/adopt';
import { AdoptInputSchema } from '@quorate/core/api/adopt';
import { isFingerprint } from '@quorate/core/join/fingerprint';
import type { FormRules } from '../../components/form/form-rules';

/** The values of the form, as the user typed them. */
export type AdoptDraft = {
  readonly url: string;
  readonly fingerprint: string;
  /** An administrator API token for the host. It is never stored in the URL. */
  readonly credential: string;
  readonly name: string;
  readonly force: boolean;
};

/** The name of a text field in the form. */
export type DraftField = Exclude<keyof AdoptDraft, 'force'>;
export type DraftErrors = Readonly<Partial<Record<DraftField, string>>>;

/**
 * Converts the form values to the input of `cluster.addReplica`. With `checkOnly`, the request only runs the preflight
 * checks.
 */
export const toAdoptInput = (draft: AdoptDraft, checkOnly: boolean): AdoptInput => ({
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
export const ADOPT_FORM = {
  schema: AdoptInputSchema,
  toInput: (draft) => toAdoptInput(draft, true),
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
} satisfies FormRules<AdoptDraft, AdoptInput>;

/** Reads the form values from URL parameters. The credential is always empty. */
export const parseDraftParams = (query: URLSearchParams): AdoptDraft => ({
  url: query.get('url') ?? '',
  fingerprint: query.get('fingerprint') ?? '',
  credential: '',
  name: query.get('name') ?? '',
  force: query.get('force') === 'yes',
});

/** Returns the URL parameters that store the non-empty form values, without the credential. */
export const toDraftParams = ({ url, fingerprint, name, force }: AdoptDraft): Record<string, string> =>
  Object.fromEntries(
    Object.entries({ url, fingerprint, name, force: force ? 'yes' : '' }).filter(([, value]) => value !== ''),
  );

/** Returns the field at which an API error should be shown, or null if the error does not concern a field. */
export const getFieldForError = (code: string): DraftField | null => {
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
