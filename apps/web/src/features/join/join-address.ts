/** Where the wizard stands, as its address says. Nothing in it is secret. Pure. */
import { draftFrom, type PullInDraft, queryOf } from './pull-in-draft';

export type JoinWay = 'invite' | 'pull';
/** `tokenId`: public id of the join token that is watched; null while there is none. */
export type JoinPlace = { readonly way: JoinWay; readonly tokenId: string | null; readonly draft: PullInDraft };

const TOKEN_ID = /^[a-z2-7]{1,32}$/;

export const placeFrom = (query: URLSearchParams): JoinPlace => {
  const tokenId = query.get('token');
  return {
    way: query.get('way') === 'pull' ? 'pull' : 'invite',
    tokenId: tokenId !== null && TOKEN_ID.test(tokenId) ? tokenId : null,
    draft: draftFrom(query),
  };
};

export const placeToQuery = ({ way, tokenId, draft }: JoinPlace): string =>
  new URLSearchParams({
    ...(way === 'pull' ? { way, ...queryOf(draft) } : {}),
    ...(tokenId === null ? {} : { token: tokenId }),
  }).toString();
