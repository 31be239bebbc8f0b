import { Menu, X } from 'lucide-react';
import { useRef } from 'react';
import { BrandMark } from '../../components/brand-mark';
import { IconButton } from '../../ui/icon-button';
import { NavList } from './nav-list';

/** The navigation for narrow windows: a drawer on the left, built on the native `dialog` element. */
export const NavDrawer = ({ path }: { readonly path: string }) => {
  const dialog = useRef<HTMLDialogElement>(null);
  const close = (): void => dialog.current?.close();
  return (
    <div className="lg:hidden">
      <IconButton icon={Menu} label="Pages" aria-haspopup="dialog" onClick={() => dialog.current?.showModal()} />
      {/* biome-ignore lint/a11y/useKeyWithClickEvents: handles backdrop clicks; the dialog handles Escape */}
      <dialog
        ref={dialog}
        aria-label="Pages"
        onClick={(event) => event.target === event.currentTarget && close()}
        className="m-0 h-dvh max-h-none w-64 max-w-[85vw] border-r border-line bg-surface text-ink shadow-float backdrop:bg-scrim"
      >
        <div className="flex min-h-full flex-col gap-5 px-3 pt-3 pb-4">
          <div className="flex items-center gap-2.5 pl-2.5">
            <BrandMark />
            <span className="grow text-base font-semibold tracking-tight">Quorate</span>
            <IconButton icon={X} label="Close" onClick={close} />
          </div>
          <NavList path={path} onChoose={close} />
        </div>
      </dialog>
    </div>
  );
};
