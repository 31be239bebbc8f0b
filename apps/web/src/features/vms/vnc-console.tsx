import Rfb from '@novnc/novnc';
import { type Ref, useImperativeHandle, useRef } from 'react';
import { type ConsoleProps, useConsole } from './use-console';

/** The X11 keysym and the DOM key code of each Ctrl key. */
const CONTROL_KEYS = [
  [0xffe3, 'ControlLeft'],
  [0xffe4, 'ControlRight'],
] as const;

/** The methods that the VNC console exposes through its `ref`. */
export type VncConsoleHandle = { readonly sendCtrlAltDel: () => void };

/** Shows a VM's display with noVNC and forwards keyboard and mouse input to the VM. */
export const VncConsole = ({ ref, ...props }: ConsoleProps & { readonly ref: Ref<VncConsoleHandle> }) => {
  const container = useRef<HTMLDivElement>(null);
  const viewer = useRef<Rfb | null>(null);
  useImperativeHandle(ref, () => ({ sendCtrlAltDel: () => viewer.current?.sendCtrlAltDel() }));
  useConsole(props, 'vnc', (socket) => {
    if (!container.current) return () => undefined;
    const rfb = Object.assign(new Rfb(container.current, socket), { scaleViewport: true, background: 'transparent' });
    const canvas = container.current.querySelector('canvas');
    Object.assign(canvas ?? {}, {
      tabIndex: 0,
      role: 'application',
      ariaLabel: `VNC console of ${props.vm.metadata.fullName}`,
    });
    // The shortcut that leaves the console includes Ctrl, so the guest would never receive the key release.
    canvas?.addEventListener('blur', () => {
      for (const [keysym, code] of CONTROL_KEYS) rfb.sendKey(keysym, code, false);
    });
    viewer.current = rfb;
    return () => {
      viewer.current = null;
      // noVNC disconnects automatically when its socket closes.
      if (socket.readyState !== WebSocket.CLOSED) rfb.disconnect();
    };
  });
  return <div ref={container} className="size-full" />;
};
