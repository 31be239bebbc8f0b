// The fields of the restore dialog that choose the NICs and the identity of the restored VM.

import { useFormContext, useWatch } from 'react-hook-form';
import { FormCheckbox } from '../../../components/form/fields';
import { type NicDraft, toNicRequests } from '../vm-draft';
import { NicFields } from '../vm-fields';

type NetworkDraft = { hasNoNetwork: boolean; hasOtherNics: boolean; nics: readonly NicDraft[] };

/** Returns the NICs that the user has chosen, or undefined to keep those of the backup. */
export const getRestoredNics = ({
  hasNoNetwork,
  hasOtherNics,
  nics,
}: NetworkDraft): readonly NicDraft[] | undefined => {
  if (hasNoNetwork) return [];
  return hasOtherNics ? nics : undefined;
};

/** Returns the field `nics` of a restore request. */
export const toRestoredNicRequests = (draft: NetworkDraft) => {
  const nics = getRestoredNics(draft);
  return nics && toNicRequests(nics);
};

export const RestoreNetworkFields = () => {
  const { control } = useFormContext<Omit<NetworkDraft, 'nics'>>();
  const [hasNoNetwork, hasOtherNics] = useWatch({ control, name: ['hasNoNetwork', 'hasOtherNics'] });
  return (
    <>
      <FormCheckbox control={control} name="hasNoNetwork">
        Restore without NICs, so that the guest cannot reach any service
      </FormCheckbox>
      {!hasNoNetwork && (
        <FormCheckbox control={control} name="hasOtherNics">
          Choose other networks or addresses
        </FormCheckbox>
      )}
      {!hasNoNetwork && hasOtherNics && <NicFields />}
    </>
  );
};

/** The options that apply only to a restore under the name of the original VM. */
export const RestoreIdentityFields = () => {
  const { control } = useFormContext<{ newIdentity: boolean; hasNoHa: boolean }>();
  const newIdentity = useWatch({ control, name: 'newIdentity' });
  return (
    <>
      <FormCheckbox control={control} name="newIdentity">
        Use a new ID and new addresses, because the original may still be running
      </FormCheckbox>
      {!newIdentity && (
        <FormCheckbox control={control} name="hasNoHa">
          Restore without high availability (HA)
        </FormCheckbox>
      )}
    </>
  );
};
