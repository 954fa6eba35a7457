/** The default theme of VitePress, with adjustments for wide tables. */
import './style.css';

export { default } from 'vitepress/theme';
