import { CircleUser } from 'lucide-react';
import { useId, useRef } from 'react';
import { createLazyDialog } from '../../components/lazy-dialog';
import { useDeferredRender } from '../../lib/lazy-component';
import { useCurrentUser } from '../../lib/session/session-context';

const content = createLazyDialog(() => import('./account-menu-content').then((file) => file.AccountMenuContent));

/** The account button in the header. It opens the account menu in a native popover. */
export const AccountMenu = () => {
  const currentUser = useCurrentUser();
  const isShown = useDeferredRender(content);
  const id = useId();
  const popup = useRef<HTMLDivElement>(null);
  return (
    <>
      <button
        type="button"
        popoverTarget={id}
        aria-haspopup="dialog"
        className="flex h-8 max-w-44 min-w-0 items-center gap-2 rounded-md border border-line bg-surface px-2.5 text-sm font-medium hover:bg-raised"
      >
        <CircleUser aria-hidden className="size-4 shrink-0 text-soft" />
        <span className="sr-only">Account:</span>
        <span className="truncate max-sm:sr-only">{currentUser.name}</span>
      </button>
      <div
        ref={popup}
        id={id}
        popover="auto"
        role="dialog"
        aria-label="Account"
        className="fixed inset-auto top-12 right-4 m-0 w-72 max-w-[calc(100vw-2rem)] rounded-xl border border-line bg-surface p-0 text-ink shadow-float"
      >
        {isShown && <content.Component onNavigate={() => popup.current?.hidePopover()} />}
      </div>
    </>
  );
};
