import type { ReactNode } from 'react';
import { useSession } from '../lib/session/session-context';

type ReplicaLinkProps = { readonly publicUrl: string; readonly children: ReactNode };

/**
 * A link to the current page on another replica. A plain click transfers the session. The `href` contains no secret, so
 * it is safe to copy.
 */
export const ReplicaLink = ({ publicUrl, children }: ReplicaLinkProps) => {
  const { getTransferUrl: addressAt } = useSession();
  return (
    <a
      href={publicUrl}
      className="font-medium text-accent underline underline-offset-4"
      onClick={(event) => {
        if (event.button !== 0 || event.metaKey || event.ctrlKey || event.shiftKey || event.altKey) return;
        event.preventDefault();
        location.assign(addressAt(publicUrl));
      }}
    >
      {children}
    </a>
  );
};
