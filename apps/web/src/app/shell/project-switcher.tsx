import { FolderKanban } from 'lucide-react';
import { replaceQuery } from '../../lib/navigate';
import { useProjectSelection, useProjects } from '../../lib/project-context';
import { getFullName } from '../../lib/resources';
import { CURSORS_PARAM, updateListQuery } from '../../lib/use-query-params';

/** Selects the project that lists show. Renders nothing while the user sees only the project `default`. */
export const ProjectSwitcher = ({ path }: { readonly path: string }) => {
  const { selected, select } = useProjectSelection();
  const names = useProjects().data?.items.map(getFullName) ?? (selected === null ? [] : [selected]);
  if (names.every((name) => name === 'default')) return null;
  const switchTo = (project: string): void => {
    select(project || null);
    const query = new URLSearchParams(location.search);
    // The open VM belongs to the previous project, so return to the list.
    if (path === '/vms' && project !== '' && query.has('name')) replaceQuery('');
    else if (query.has(CURSORS_PARAM)) updateListQuery({});
  };
  return (
    <div className="flex shrink-0 items-center gap-2 max-md:order-last max-md:basis-full">
      <FolderKanban aria-hidden className="size-4 shrink-0 text-soft" />
      <select
        aria-label="Current project"
        value={selected ?? ''}
        onChange={(event) => switchTo(event.target.value)}
        className="h-8 grow rounded-md border border-field bg-surface px-2 text-sm font-medium md:w-32 xl:w-44"
      >
        {names.length > 1 && <option value="">All projects</option>}
        {names.map((name) => (
          <option key={name}>{name}</option>
        ))}
      </select>
    </div>
  );
};
