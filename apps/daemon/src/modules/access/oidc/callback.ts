import type { ApiContext } from '../../../platform/rpc/init';
import type { ApiServices } from '../../../platform/rpc/services';

type CallbackContext = Pick<ApiContext, 'ownAddress' | 'pageOrigin'> & {
  readonly services: { readonly cluster: Pick<ApiServices['cluster'], 'status'> };
};

/**
 * Returns the URL to which the identity provider redirects the browser after an OIDC sign-in.
 *
 * A dashboard that has failed over to this replica still has the origin of its original replica, and the ticket that
 * completes the sign-in is stored only under that origin. The URL therefore points to the original replica. If that
 * replica is unreachable, the URL points to this replica, where the user can start again.
 */
export const getCallbackUrl = ({ ownAddress, pageOrigin, services }: CallbackContext): string => {
  const hasPageOrigin = (url: string | null): boolean =>
    url !== null && URL.canParse(url) && new URL(url).origin === pageOrigin;
  const pageReplica = hasPageOrigin(ownAddress)
    ? null
    : services.cluster
        .status()
        .members.find(({ publicUrl, phase }) => phase !== 'unreachable' && hasPageOrigin(publicUrl));
  return `${pageReplica?.publicUrl?.replace(/\/$/, '') ?? ownAddress}/sign-in`;
};
