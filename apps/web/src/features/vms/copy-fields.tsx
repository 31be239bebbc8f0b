import { useFormContext, useWatch } from 'react-hook-form';
import { FormCheckbox } from '../../components/form/fields';

/** The checkbox `isolated` of a form that creates a copy of a VM. */
export const CopyFields = () => {
  const { control } = useFormContext<{ isolated: boolean }>();
  const isolated = useWatch({ control, name: 'isolated' });
  return (
    <>
      <FormCheckbox control={control} name="isolated">
        Isolate the copy from other VMs and the outside
      </FormCheckbox>
      {isolated && (
        <p className="text-soft">Its console and SSH work. Select End isolation on its page to connect it.</p>
      )}
    </>
  );
};
