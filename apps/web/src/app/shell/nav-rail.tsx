import { BrandMark } from '../../components/brand-mark';
import { NavList } from './nav-list';

/** The fixed navigation sidebar for wide windows. */
export const NavRail = ({ path }: { readonly path: string }) => (
  <aside
    className="fixed inset-y-0 left-0 z-30 hidden w-48 flex-col gap-3 overflow-y-auto border-r border-line bg-surface px-3 pt-2 pb-4 lg:flex"
    aria-label="Navigation"
  >
    <div className="flex h-8 items-center gap-2.5 px-2.5">
      <BrandMark />
      <span className="text-base font-semibold tracking-tight">Quorate</span>
    </div>
    <NavList path={path} />
  </aside>
);
