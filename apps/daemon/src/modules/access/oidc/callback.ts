import type { ApiContext } from '../../../platform/rpc/init';
import type { ApiServices } from '../../../platform/rpc/services';

type Calling = Pick<ApiContext, 'ownAddress' | 'pageOrigin'> & {
  readonly services: { readonly cluster: Pick<ApiServices['cluster'], 'status'> };
};

/**
 * Where an identity provider sends the browser back to. A page that has gone on at this replica is still at the address of its own, and only there has the ticket
 * that ends the sign-in. Where that replica is away nothing would load: then it is this one, where the person can begin again.
 */
export const callbackOf = ({ ownAddress, pageOrigin, services }: Calling): string => {
  const isOfPage = (url: string | null): boolean =>
    url !== null && URL.canParse(url) && new URL(url).origin === pageOrigin;
  const home = isOfPage(ownAddress)
    ? null
    : services.cluster.status().members.find(({ publicUrl, phase }) => phase !== 'unreachable' && isOfPage(publicUrl));
  return `${home?.publicUrl?.replace(/\/$/, '') ?? ownAddress}/sign-in`;
};
