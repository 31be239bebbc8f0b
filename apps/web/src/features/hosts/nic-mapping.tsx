import { describeInterfaces, type NetworkTakeover } from '@quorate/core/hosts/network/takeover';
import { useState } from 'react';
import { Checkbox } from '../../ui/checkbox';
import { SelectField } from '../../ui/select-field';

/** Asks which NIC of the new host replaces each NIC of the old host. `input` is part of the request to finish. */
export const useNicMapping = (takeover: NetworkTakeover | null) => {
  const [isTakenOver, setIsTakenOver] = useState(true);
  const [chosen, setChosen] = useState<Readonly<Record<string, string>>>({});
  if (takeover === null) return { input: {}, disabledReason: null, content: null };
  const { config, oldNics, newNics } = takeover;
  const nics = Object.fromEntries(oldNics.map(({ name, suggestion }) => [name, chosen[name] ?? suggestion ?? '']));
  const isComplete = new Set(Object.values(nics).filter(Boolean)).size === oldNics.length;
  const options = newNics.map(({ name, description }) => ({ value: name, label: `${name} (${description})` }));
  const content = (
    <>
      <Checkbox checked={isTakenOver} onChange={setIsTakenOver}>
        Take over the network configuration of the old host
      </Checkbox>
      {isTakenOver && (
        <>
          <ul aria-label="Interfaces of the old host" className="text-soft wrap-anywhere">
            {describeInterfaces(config).map((line) => (
              <li key={line}>{line}</li>
            ))}
          </ul>
          {oldNics.map(({ name, description }) => (
            <SelectField
              key={name}
              label={`New NIC for ${name}`}
              hint={description && `Old NIC: ${description}`}
              size="normal"
              options={[{ value: '', label: 'Select a NIC' }, ...options]}
              value={nics[name] ?? ''}
              onValue={(value) => setChosen({ ...chosen, [name]: value })}
            />
          ))}
          <p className="text-soft">The host reverts the change unless it and the other hosts still reach each other.</p>
        </>
      )}
    </>
  );
  return {
    input: isTakenOver ? { nics } : { keepNetwork: true },
    disabledReason: isTakenOver && !isComplete ? 'Select a different new NIC for each old NIC.' : null,
    content,
  };
};
