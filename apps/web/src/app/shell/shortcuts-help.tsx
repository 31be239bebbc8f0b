import { useCurrentUser } from '../../lib/session/session-context';
import { Button } from '../../ui/button';
import { Dialog } from '../../ui/dialog';
import { listShortcuts } from './shortcuts';

export const ShortcutsHelp = ({ onClose }: { readonly onClose: () => void }) => (
  <Dialog open onClose={onClose} title="Keyboard shortcuts" footer={<Button onClick={onClose}>Close</Button>}>
    <dl className="grid grid-cols-[auto_1fr] items-center gap-x-6 gap-y-2">
      {listShortcuts(useCurrentUser().role).map(({ keys, description }) => (
        <div key={description} className="col-span-2 grid grid-cols-subgrid">
          <dt className="flex gap-2">
            {keys.map((key) => (
              <kbd key={key} className="rounded-sm border border-line bg-raised px-1.5 py-0.5 font-mono text-xs">
                {key}
              </kbd>
            ))}
          </dt>
          <dd>{description}</dd>
        </div>
      ))}
    </dl>
  </Dialog>
);
