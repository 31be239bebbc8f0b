/**
 * Converts the state of the join wizard to and from URL parameters, so that the state survives a reload. The URL never
 * contains a secret.
 */
import { type AdoptDraft, parseDraftParams, toDraftParams } from './adopt-draft';

/**
 * How a replica is added: `invite` creates an invitation, and `pull` adopts a running host. The value is stored in the
 * `way` URL parameter.
 */
export type JoinMethod = 'invite' | 'pull';
/**
 * The state of the join wizard. `way` is the join method, named after its URL parameter. `tokenId` is the public ID of
 * the join token being monitored, or null if there is none yet.
 */
export type JoinWizardState = { readonly way: JoinMethod; readonly tokenId: string | null; readonly draft: AdoptDraft };

const TOKEN_ID = /^[a-z2-7]{1,32}$/;

/** Reads the wizard state from URL parameters. A malformed token ID is ignored. */
export const parseWizardState = (query: URLSearchParams): JoinWizardState => {
  const tokenId = query.get('token');
  return {
    way: query.get('way') === 'pull' ? 'pull' : 'invite',
    tokenId: tokenId !== null && TOKEN_ID.test(tokenId) ? tokenId : null,
    draft: parseDraftParams(query),
  };
};

/** Formats the wizard state as a query string without the leading "?". */
export const formatWizardState = ({ way, tokenId, draft }: JoinWizardState): string =>
  new URLSearchParams({
    ...(way === 'pull' ? { way, ...toDraftParams(draft) } : {}),
    ...(tokenId === null ? {} : { token: tokenId }),
  }).toString();
