'use client';

import Rfb from '@novnc/novnc';
import { type Ref, useImperativeHandle, useRef } from 'react';
import { type ConsoleProps, useConsole } from './use-console';

const CONTROL = [
  [0xffe3, 'ControlLeft'],
  [0xffe4, 'ControlRight'],
] as const;

export type Screen = { readonly sendCtrlAltDel: () => void };

/** The screen of a machine, with its keyboard and mouse. */
export const ScreenConsole = ({ ref, ...props }: ConsoleProps & { readonly ref: Ref<Screen> }) => {
  const host = useRef<HTMLDivElement>(null);
  const viewer = useRef<Rfb | null>(null);
  useImperativeHandle(ref, () => ({ sendCtrlAltDel: () => viewer.current?.sendCtrlAltDel() }));
  useConsole(props, 'vnc', (socket) => {
    if (!host.current) return () => undefined;
    const made = Object.assign(new Rfb(host.current, socket), { scaleViewport: true, background: 'transparent' });
    const canvas = host.current.querySelector('canvas');
    Object.assign(canvas ?? {}, { tabIndex: 0, role: 'application', ariaLabel: `VNC console of ${props.vm.name}` });
    // The way out is pressed with Ctrl, which the guest would never see released.
    canvas?.addEventListener('blur', () => {
      for (const [keysym, code] of CONTROL) made.sendKey(keysym, code, false);
    });
    viewer.current = made;
    return () => {
      viewer.current = null;
      // One whose socket has closed knows that by itself.
      if (socket.readyState !== WebSocket.CLOSED) made.disconnect();
    };
  });
  return <div ref={host} className="size-full" />;
};
